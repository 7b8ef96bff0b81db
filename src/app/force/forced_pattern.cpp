// SPDX-License-Identifier: MIT
#include "app/force/forced_pattern.hpp"

#include "app/jobs/lock_pattern.hpp"
#include "holder/hold_environment.hpp"
#include "holder/hold_label.hpp"
#include "holder/holding_ancestor.hpp"

#include <unistd.h>

namespace klock {

Result<bool> is_forced_pattern(const Context& context, const std::string& argument,
                               const std::optional<std::string>& key) {
  if (argument.find('*') == argument.npos) return false;
  KLOCK_TRY(may_be, is_pattern(context, argument, key));
  const auto lock = make_lock_name(context.settings.prefix.value, argument, {});
  if (!may_be || !lock) return may_be;
  const auto state = context.store->inspect(*lock, context.deadline(), {});
  if (!state && state.error().kind != ErrorKind::refused) KLOCK_CHECK(state);
  return !state || state->occupancy == Occupancy::free;
}

SparedHolds::SparedHolds() : ancestors_(ancestor_processes()) {
  ancestors_.insert(ancestors_.begin(), facts_of(getpid()).value_or(ProcessFacts{}));
  for (const Token& token : ancestor_tokens()) ids_.insert(token.id());
  // sudo and env -i take our own variables away.
  for (const KnownToken& known : parse_tokens(values_among_ancestors("KLOCK_HELD")))
    ids_.insert(known.token.id());
}

const char* SparedHolds::why_spared(const Holder& holder) const {
  if (holder.foreign || holder.file_only) return "another program has the lock";
  if (holder.cooldown) return "nobody runs, but --min-hold keeps it taken";
  if (holder.has_planned_end()) return "it is held with acquire --for";
  if (ids_.contains(holder.id) || holding_ancestor(holder, ancestors_))
    return "this command runs under its hold";
  return nullptr;
}

}  // namespace klock
