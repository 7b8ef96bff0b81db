// SPDX-License-Identifier: MIT
#include "app/lookup/resolve_name.hpp"

#include "app/lookup/flock_state.hpp"
#include "flock/file_name.hpp"
#include "output/escape.hpp"
#include "output/shell_quote.hpp"

#include <algorithm>
#include <iterator>

namespace klock {
namespace {

// Lists the store in a search for `lock`. A user who may not list gets nothing.
Result<std::vector<LockState>> list_in_search(const Context& context, const LockName& lock,
                                              const std::string& pattern, Instant deadline,
                                              Interrupt interrupt) {
  auto states = context.store->list(pattern, deadline, interrupt);
  if (!states) {
    const std::string what = "cannot tell whether it is held under another key: " + states.error().what;
    if (states.error().kind != ErrorKind::refused)
      return failure(states.error().kind, what,
                     "to look at its usual key only, add --key " + shell_word(lock.key));
    tell_nothing_found(context, lock.as_typed(), what);
    return std::vector<LockState>();
  }
  return states;
}

// Returns those of `listed` that were taken with --key under the name of `lock`, except `lock` itself.
std::vector<LockState> under_other_keys(const Context& context, const LockName& lock,
                                        const std::vector<LockState>& listed) {
  std::vector<LockState> states;
  std::ranges::copy_if(listed, std::back_inserter(states), [&](const LockState& state) {
    return state.lock.name == lock.name && state.lock.key != lock.key &&
           !plain_name(context.settings.prefix.value, state.lock.key);
  });
  return states;
}

}  // namespace

Result<std::optional<LockState>> held_file_of(const Context& context, const LockName& lock, Instant deadline,
                                              Interrupt interrupt) {
  const auto file =
      file_lock_for(context.settings.prefix.value, flock_path(lock.as_typed()).value_or(lock.as_typed()));
  if (!file || file->key == lock.key) return std::nullopt;
  auto state = inspect_lock(*context.store, *file, deadline, interrupt);
  // A refusal counts as "not held", because this user's rights may be limited to some keys.
  if (state ? state->occupancy == Occupancy::free : state.error().kind == ErrorKind::refused)
    return std::nullopt;
  KLOCK_TRY(held, std::move(state));
  return held;
}

Result<std::vector<LockState>> locks_listed_as(const Context& context, const LockName& lock, Instant deadline,
                                               Interrupt interrupt, ListOfLocks* all) {
  KLOCK_TRY(file, held_file_of(context, lock, deadline, interrupt));
  if (file) return std::vector{*std::move(file)};
  if (all != nullptr && *all) return under_other_keys(context, lock, **all);
  const std::string pattern = all != nullptr ? "" : literal_pattern(lock.name);
  KLOCK_TRY(listed, list_in_search(context, lock, pattern, deadline, interrupt));
  return under_other_keys(context, lock, all != nullptr ? all->emplace(std::move(listed)) : listed);
}

Result<std::vector<LockState>> inspect_by_name(const Context& context, const LockName& lock, bool is_exact,
                                               ListOfLocks* all) {
  KLOCK_TRY(state, inspect_lock(*context.store, lock, context.deadline(), {}));
  if (!is_exact && state.occupancy == Occupancy::free) {
    KLOCK_TRY(others, locks_listed_as(context, lock, context.deadline(), {}, all));
    if (!others.empty()) return others;
  }
  return std::vector{std::move(state)};
}

void warn_of_hidden_file(const Context& context, const std::string& name) {
  if (may_hide_a_lock(name))
    context.tell(name, "warning: this user may not look at the file, so it may be locked all the same",
                 "ask as a user who may read it");
}

Result<LockName> only_one_of(const Context& context, const std::vector<LockState>& namesakes) {
  if (namesakes.size() == 1) return namesakes.front().lock;
  return failure(ErrorKind::usage, "several locks have this name",
                 "choose one, such as --key " + escape_text(namesakes.front().lock.key) + "; '" +
                     context.command("list --json") + "' has all keys");
}

}  // namespace klock
