// SPDX-License-Identifier: MIT
// Lets the klocks of one user take turns at searching all processes of the host. In an outage all jobs are
// stopped at once, and their searches together would take the processors from the signals that are due.
#pragma once

#include "util/clock.hpp"
#include "util/fd.hpp"

namespace klock {

// The holder of the turn may be frozen, or no klock at all, so nobody waits for longer than this. The stops
// of one outage spread over as much time, the longest interval between renewals.
inline constexpr Duration k_longest_wait_for_turn = std::chrono::seconds(10);

// The turn lasts as long as this object.
class SearchTurn {
 public:
  // Waits for the turn until `limit`; by default not at all.
  explicit SearchTurn(Instant limit = {});

  // False only if another process has the turn, and the processors are seen to be busy.
  bool is_ours() const { return is_ours_; }

 private:
  Fd socket_;
  bool is_ours_ = false;
};

}  // namespace klock
