// SPDX-License-Identifier: MIT
#include "holder/holding_ancestor.hpp"

#include "holder/hold_label.hpp"
#include "holder/identity.hpp"
#include "proc/procfs.hpp"

#include <algorithm>
#include <cstdlib>

namespace klock {
namespace {

// The margin of error of a hold's age (Holder::held). The store measures the age by its own clock, and its
// answer takes a while to arrive.
constexpr Duration k_age_error = std::chrono::seconds(2);
constexpr pid_t k_most_forks_in_a_tick = 10'000;

// Whether `one` was started before `other`. If both started in the same clock tick, the lower pid came first,
// unless the pids are so far apart that they must have wrapped around.
bool started_before(const ProcessFacts& one, const ProcessFacts& other) {
  if (one.started != other.started) return one.started < other.started;
  return (one.pid < other.pid) == (std::abs(one.pid - other.pid) < k_most_forks_in_a_tick);
}

// Returns `shell` as a HoldingAncestor if the keeper of the hold `id` is alive and was started before
// `child`; otherwise nullopt. `since` is when the hold began. `child` is the shell's child that we descend
// from, or nullptr if we have replaced the shell by exec.
std::optional<HoldingAncestor> holding_shell(const ProcessFacts& shell, const ProcessFacts* child,
                                             const std::string& id, Instant since) {
  std::optional<HoldingAncestor> likely;
  for (const pid_t pid : all_processes()) {
    const auto keeper = facts_of(pid);
    if (!keeper || keeper->name != k_keeper_name || keeper->state == 'Z') continue;
    const bool in_time = child == nullptr || started_before(*keeper, *child);
    if (has_hold_label(pid, id))
      return in_time ? std::optional(HoldingAncestor{shell, true, pid}) : std::nullopt;
    // We cannot see the hold label of another user's keeper. So a keeper counts as a likely match if it
    // started after the shell, before `child`, and at about the time when the hold began.
    if (in_time && keeper->is_hidden() && started_before(shell, *keeper) &&
        std::chrono::abs(keeper->started - since) < k_age_error)
      likely = HoldingAncestor{shell, true};
  }
  return likely;
}

}  // namespace

std::optional<HoldingAncestor> holding_ancestor(const Holder& holder,
                                                const std::vector<ProcessFacts>& ancestors) {
  const auto found = std::find_if(ancestors.begin(), ancestors.end(),
                                  [&](const auto& one) { return one.pid == holder.who.pid; });
  if (found == ancestors.end() || holder.cooldown || !is_from_here(holder.who)) return std::nullopt;
  const ProcessFacts* const child = found == ancestors.begin() ? nullptr : &*(found - 1);
  const Instant since = BootClock::now() - holder.held.value_or(Milliseconds(0));
  if (child == nullptr || (child->name != k_guard_name && !holder.id.empty()))
    return holding_shell(*found, child, holder.id, since);
  if (found->started > since + k_age_error) return std::nullopt;  // a dead holder's pid was reused
  if (is_beside_hold(*child, holder.id)) return std::nullopt;
  return HoldingAncestor{*found};
}

}  // namespace klock
