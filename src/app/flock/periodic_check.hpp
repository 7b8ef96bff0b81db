// SPDX-License-Identifier: MIT
// The schedule of a check that a waiter repeats during its wait for the store.
#pragma once

#include "lease/acquisition.hpp"

#include <algorithm>
#include <optional>

namespace klock {

// For one thread at a time. Does not block.
class PeriodicCheck {
 public:
  explicit PeriodicCheck(Duration interval) : interval_(interval) {}

  // The first check is due one interval after the first call. Moves Busy::retry_at up to the next check,
  // unless that would cost a login.
  bool is_due(Busy& busy) {
    const Instant now = BootClock::now();
    const bool has_come = next_ && now >= *next_;
    if (has_come || !next_) next_ = now + interval_;
    if (!busy.is_offline) busy.retry_at = std::min(busy.retry_at, *next_);
    return has_come;
  }

 private:
  Duration interval_;
  std::optional<Instant> next_;
};

}  // namespace klock
