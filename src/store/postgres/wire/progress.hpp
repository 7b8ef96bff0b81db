// SPDX-License-Identifier: MIT
// Tells a distant server from a silent one when a deadline ends a login or one of the first requests.
#pragma once

#include "util/clock.hpp"

namespace klock::postgres {

// The time counts from the construction, which is the start of a login. For one thread at a time.
class Progress {
 public:
  void note_answer() { answered_at_ = BootClock::now(); }

  // Whether the server has been answering for longer than it has been silent since; see
  // Error::was_in_progress.
  bool goes_on() const { return BootClock::now() - answered_at_ < answered_at_ - begun_; }

 private:
  Instant begun_ = BootClock::now();
  Instant answered_at_ = begun_;
};

}  // namespace klock::postgres
