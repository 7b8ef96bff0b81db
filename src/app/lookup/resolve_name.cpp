// SPDX-License-Identifier: MIT
#include "app/lookup/resolve_name.hpp"

#include "app/lookup/flock_state.hpp"
#include "app/lookup/similar_locks.hpp"
#include "flock/file_name.hpp"
#include "output/escape.hpp"
#include "output/shell_quote.hpp"

#include <unistd.h>

#include <algorithm>
#include <iterator>

namespace klock {
namespace {

// Returns the locks that were taken with --key under a name that matches `pattern`, except `lock` itself.
Result<std::vector<LockState>> under_other_keys(const Context& context, const LockName& lock,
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
  std::erase_if(*states, [&](const LockState& state) {
    return plain_name(context.settings.prefix.value, state.lock.key).has_value() ||
           state.lock.key == lock.key;
  });
  return states;
}

}  // namespace

Result<std::optional<LockState>> held_file_of(const Context& context, const LockName& lock, Instant deadline,
                                              Interrupt interrupt) {
  const auto file =
      file_lock_for(context.settings.prefix.value, flock_path(lock.as_typed()).value_or(lock.as_typed()));
  if (!file || file->key == lock.key) return std::nullopt;
  auto state = inspect_file(*context.store, *file, deadline, interrupt);
  // A refusal counts as "not held", because this user's rights may be limited to some keys.
  if (state ? state->occupancy == Occupancy::free : state.error().kind == ErrorKind::refused)
    return std::nullopt;
  KLOCK_TRY(held, std::move(state));
  return held;
}

Result<std::vector<LockState>> locks_listed_as(const Context& context, const LockName& lock, Instant deadline,
                                               Interrupt interrupt) {
  KLOCK_TRY(file, held_file_of(context, lock, deadline, interrupt));
  if (file) return std::vector{*std::move(file)};
  std::string pattern;
  for (const char letter : lock.name) {
    if (std::string_view("*?[\\").find(letter) != std::string_view::npos) pattern += '\\';
    pattern += letter;
  }
  return under_other_keys(context, lock, pattern, deadline, interrupt);
}

Result<std::vector<LockState>> locks_listed_as(const Context& context, const LockName& lock, Instant deadline,
                                               std::optional<std::vector<LockState>>& all) {
  KLOCK_TRY(file, held_file_of(context, lock, deadline, {}));
  if (file) return std::vector{*std::move(file)};
  if (!all) {
    KLOCK_TRY(listed, under_other_keys(context, lock, {}, deadline, {}));
    all = std::move(listed);
  }
  std::vector<LockState> states;
  std::copy_if(all->begin(), all->end(), std::back_inserter(states),
               [&](const LockState& state) { return state.lock.name == lock.name; });
  return states;
}

void warn_unless_surely_free(const Context& context, const std::string& name) {
  if (may_hide_a_lock(name))
    context.say.tell(about(name,
                           "warning: this user may not look at the file, so it may be locked all the same",
                           context.store->describe(), "ask as a user who may read it"));
  warn_of_prefixed_name(name, context);
  if (name.find_first_of("*?[") == std::string::npos) return;
  const auto matches_any = [&](const std::string& pattern) {
    const auto states = context.store->list(pattern, store_deadline(context.settings), {});
    return states && !states->empty();
  };
  const auto of_files = file_pattern_for(name);
  if (!matches_any(name) && !(of_files && matches_any(*of_files))) return;
  context.say.tell(about(name, "warning: this is taken as one name, but as a pattern it matches locks in use",
                         context.store->describe(), "klock list takes a pattern"));
}

void warn_of_other_key(const LockName& lock, const Context& context) {
  // A script that takes many holds must not list the store for each. For a path, see warn_of_similar_lock().
  if (isatty(STDERR_FILENO) == 0 || lock.name.starts_with('/')) return;
  const auto others = locks_listed_as(context, lock, store_deadline(context.settings), Interrupt{});
  if (others && !others->empty())
    context.say.tell(about(
        lock.as_typed(), "warning: this hold does not exclude the job that holds the name under another key",
        {}, "add --key " + shell_word(others->front().lock.key)));
}

Result<LockName> only_one_of(const std::vector<LockState>& namesakes) {
  if (namesakes.size() == 1) return namesakes.front().lock;
  return failure(ErrorKind::usage, "several locks have this name",
                 "choose one, such as --key " + escape_text(namesakes.front().lock.key) +
                     "; 'klock list --json' has all keys");
}

}  // namespace klock
