// SPDX-License-Identifier: MIT
// How long before the end of a lease the work gets its stop signal, and SIGKILL (law 2 in ARCHITECTURE.md).
// A command's guard and a keeper each have a rule. Pure arithmetic.
#pragma once

#include "util/clock.hpp"

namespace klock {

// Both times count back from the lease's deadline, and 0 < kill <= stop. The time after SIGKILL leaves room
// for a late wake-up on a busy machine, and for the kernel to end the processes.
struct StopMargins {
  Duration stop{};  // the stop begins here, unless a renewal has moved the deadline
  Duration kill{};  // SIGKILL comes here at the latest, even if that shortens `kill_after`
};

// StopMargins::kill for a stop that neither rule covers, and for a command with a modest `kill_after`.
inline constexpr Duration k_usual_kill_margin = std::chrono::milliseconds(100);

// In both functions, `kill_after` is the wanted time from the stop signal to SIGKILL. The settings keep that
// time within a third of the lease.
StopMargins margins_of_command(Duration kill_after);
StopMargins margins_of_keeper(Duration ttl, Duration kill_after);

// What StopMargins::kill grows by for a large job whose first signal has cost this much processor time.
Duration time_to_kill(Duration first_signal);

}  // namespace klock
