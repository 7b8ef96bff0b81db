// SPDX-License-Identifier: MIT
// Combines several descriptors into one Interrupt.
#pragma once

#include "util/fd.hpp"
#include "util/interrupt.hpp"
#include "util/result.hpp"

namespace klock {

// The interrupt is raised as long as any of the descriptors is readable. The set owns none of them.
class InterruptSet {
 public:
  // Errors: system.
  Status add(int fd);

  // Call add() first. The returned interrupt is valid as long as this set lives.
  Interrupt interrupt() const { return Interrupt{epoll_.get()}; }

 private:
  Fd epoll_;
};

}  // namespace klock
