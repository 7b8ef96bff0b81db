// SPDX-License-Identifier: MIT
// What the subcommands that wait for a lock have in common.
#pragma once

#include "app/context.hpp"
#include "lease/wait_loop.hpp"
#include "supervise/signals.hpp"

#include <string>

namespace klock {

// Builds the policy from the settings. `begun` is when the waiting began.
WaitPolicy wait_policy(const Settings& settings, Instant begun);

// Says why the lock was not acquired, in a text that begins with "busy".
std::string busy_text(const Busy& busy);

// --ignore-pause, as far as the advice for a paused line goes.
enum class IgnorePause { would_not_help, would_help, is_given };

// Reports that the lock is busy, and who holds it. Unless `waited` is set or the queue was full, a hint names
// the setting that prevented the wait. If `status` is 0, prints only under -v: the user expects the lock to
// be busy at times, and cron must not mail the message. `items` is the size of the pool of --one-of.
void report_busy(const Context& context, const std::string& name, const Busy& busy, bool waited, int status,
                 std::size_t items = 0, IgnorePause option = IgnorePause::would_not_help);

// How the klock process is to end: with an exit status, or by dying of a signal.
struct ExitResult {
  int status;      // the exit status; after a signal, 128 + its number
  int die_of = 0;  // if not 0, klock dies of this signal, so that a calling shell sees it
};
ExitResult interruption(int signal);
ExitResult report_interruption(const Context& context, const std::string& name, SignalReader& signals);

// For a lock that is held: whether `claim` could be granted at once, beside the present holders.
bool has_room(const LockState& state, const Claim& claim);

// Converts `state` into the Busy that a waiter for this lock would get.
Busy to_busy(LockState state);

}  // namespace klock
