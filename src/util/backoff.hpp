// SPDX-License-Identifier: MIT
// Exponential backoff: each pause between two attempts is twice as long as the one before, up to a limit.
#pragma once

#include "util/clock.hpp"

#include <algorithm>
#include <utility>

namespace klock {

class Backoff {
 public:
  constexpr Backoff(Duration first, Duration longest) : first_(first), longest_(longest), pause_(first) {}

  // Returns the current pause without advancing.
  constexpr Duration pause() const { return pause_; }
  // Returns the current pause, and doubles it for the next call, up to `longest`.
  constexpr Duration next() { return std::exchange(pause_, std::min(2 * pause_, longest_)); }
  constexpr void restart() { pause_ = first_; }

 private:
  Duration first_;
  Duration longest_;
  Duration pause_;
};

}  // namespace klock
