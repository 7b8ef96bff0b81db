// SPDX-License-Identifier: MIT
#pragma once

#include "util/fd.hpp"
#include "util/interrupt.hpp"

#include <functional>
#include <memory>
#include <thread>

namespace klock {

// Polls in a thread until something is back: first after a second, then at growing intervals. Signals must be
// blocked before.
class RecoveryProbe {
 public:
  // True: it is back, and that has been dealt with. Called from the thread; returns at once when the
  // interrupt is raised.
  using Look = std::function<bool(Interrupt interrupt)>;

  // nullptr: out of descriptors or threads.
  static std::unique_ptr<RecoveryProbe> start(Look look);

  // Waits for the thread, which ends at once.
  ~RecoveryProbe();
  RecoveryProbe(const RecoveryProbe&) = delete;
  RecoveryProbe& operator=(const RecoveryProbe&) = delete;

 private:
  RecoveryProbe(Fd stop, Look look) : stop_(std::move(stop)), look_(std::move(look)) {}
  void run() const;

  const Fd stop_;
  const Look look_;
  std::thread thread_;
};

}  // namespace klock
