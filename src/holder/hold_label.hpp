// SPDX-License-Identifier: MIT
// Lets other processes find out through /proc which hold a process keeps, or runs under.
#pragma once

#include "proc/process_facts.hpp"
#include "util/clock.hpp"
#include "util/fd.hpp"

#include <sys/types.h>

#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Creates a hold label, by which a keeper shows other processes which hold it keeps.
// The label is an empty memory file with the hold's id in its name, visible in /proc/PID/fd. It lasts until
// the descriptor is closed. On failure the descriptor is not open: see errno.
Fd label_hold(std::string_view id);

// Whether `pid` has the hold label for `id`. False if the process cannot be inspected.
bool has_hold_label(pid_t pid, std::string_view id);
// Polls until has_hold_label() is false. Returns false if `limit` comes first. `pidfd`, if given, is that of
// the process, and reveals its end without delay.
bool await_end_of_label(pid_t pid, std::string_view id, Instant limit, int pidfd = -1);

// A guard has a label of its own kind, as it keeps no hold, but may still be stopping the work of one.
inline std::string id_for_guard(std::string_view id) {
  return "guard-" + std::string(id);
}
// Unlike the guard of a run, the guard of a keeper releases nothing.
inline std::string id_for_keeper_guard(std::string_view id) {
  return "keeper-guard-" + std::string(id);
}

// A keeper has this label while it keeps a hold whose `klock release` has returned already.
inline std::string id_for_deferred_release(std::string_view id) {
  return "deferred-" + std::string(id);
}

// The keepers that /proc shows. Reads all of /proc.
std::vector<pid_t> all_keepers();
// The ids in the hold labels of all keepers that we may inspect. Reads all of /proc.
std::set<std::string> kept_holds();

// Whether a process with this environment, as /proc shows it, was started under the hold with this id: its
// KLOCK_TOKEN begins with `id`, or its KLOCK_HELD contains `id`.
bool is_under_hold(const std::string& environment, std::string_view id);
// Applies is_under_hold() to the environment of process `pid`. False if the process cannot be inspected.
bool runs_under_hold(pid_t pid, std::string_view id);

// Publishes the variables (NAME=VALUE) that a run gives its command, so that a nested klock can find them
// even if the command has cleared its environment (`env -i`). They are in a memory file under /proc/PID/fd
// until the returned descriptor is closed. Only users who may read the command's environment can see them. On
// failure the descriptor is not open.
Fd show_variables(const std::vector<std::string>& variables);

// Likewise for a process with several commands: publishes the variables of the command below `guard`, and the
// `ids` of its holds. `file` is closed, or is from an earlier call for that guard.
void show_variables_of_command(Fd& file, pid_t guard, std::vector<std::string> variables,
                               const std::vector<std::string>& ids);

// Whether the command below `guard` is one of several, and does not run under the hold `id`.
bool is_beside_hold(const ProcessFacts& guard, std::string_view id);

// The shown_values() of the guard's klock process, and then those of the guard's own command.
std::string shown_below(const ProcessFacts& guard, std::string_view variable);

// The values of `variable` that process `pid` has published with show_variables(), each followed by a space;
// "" if there are none, or we may not read them.
std::string shown_values(pid_t pid, std::string_view variable);

// The value with which process `pid` was started; "" if there is none, or we may not read it.
std::string value_in_environment(pid_t pid, std::string_view variable);

// The values of `variable` that our ancestors have in their environments or have published with
// show_variables(), as far as we may read them. They are separated by spaces, the outermost ancestor's first.
std::string values_among_ancestors(std::string_view variable);

}  // namespace klock
