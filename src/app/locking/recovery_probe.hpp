// SPDX-License-Identifier: MIT
// A background thread that polls until an unreachable store is back.
#pragma once

#include "util/fd.hpp"
#include "util/interrupt.hpp"
#include "util/threads/thread.hpp"

#include <functional>
#include <memory>

namespace klock {

// Polls first after a second, then at growing intervals.
class RecoveryProbe {
 public:
  // One poll. Returns true if the store is back, which ends the polling. It is called in the probe's thread,
  // and must return at once when the interrupt is raised.
  using Check = std::function<bool(Interrupt interrupt)>;

  // Returns nullptr if the process is out of descriptors or threads.
  static std::unique_ptr<RecoveryProbe> start(Check check);

  // Interrupts the polling, and waits for the thread to end.
  ~RecoveryProbe();
  RecoveryProbe(const RecoveryProbe&) = delete;
  RecoveryProbe& operator=(const RecoveryProbe&) = delete;

 private:
  RecoveryProbe(Fd stop, Check check) : stop_(std::move(stop)), check_(std::move(check)) {}
  void run() const;

  const Fd stop_;
  const Check check_;
  Thread thread_;
};

}  // namespace klock
