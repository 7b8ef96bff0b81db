// SPDX-License-Identifier: MIT
#include "app/compat/legacy_keys.hpp"
#include "app/context.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/lookup/resolve_name.hpp"
#include "app/stale_reads.hpp"
#include "commands/commands.hpp"
#include "output/escape.hpp"
#include "output/state_text.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"
#include "util/text/unicode.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

constexpr std::size_t k_longest_shown = 800;  // only what another program has written is longer

Result<std::vector<LockState>> look_at(const Context& context, const StatusRequest& request) {
  if (request.names.empty()) return context.store->list({}, store_deadline(context.settings), {});
  std::vector<LockState> states;
  // A list of all locks costs more than one for a single name, but less than many of those.
  const bool lists_once = request.names.size() > 8;
  std::optional<std::vector<LockState>> listed;
  for (const std::string& name : request.names) {
    KLOCK_TRY(lock, lock_to_look_at(context.settings.prefix.value, name, request.key));
    KLOCK_TRY(found, inspect_spellings(*context.store, lock, store_deadline(context.settings), {}));
    if (!request.key && found.front().occupancy == Occupancy::free) {
      const Instant deadline = store_deadline(context.settings);
      KLOCK_TRY(others, lists_once ? locks_listed_as(context, lock, deadline, listed)
                                   : locks_listed_as(context, lock, deadline, Interrupt{}));
      if (!others.empty()) found = std::move(others);
    } else if (!request.key) {
      KLOCK_TRY(file, held_file_of(context, lock, store_deadline(context.settings), {}));
      if (file) found.push_back(*std::move(file));
    }
    for (LockState& state : found) states.push_back(std::move(state));
  }
  return states;
}

Result<std::vector<LockState>> list_matching(const Context& context, const std::string& pattern) {
  KLOCK_TRY(states, context.store->list(pattern, store_deadline(context.settings), {}));
  if (const auto of_files = file_pattern_for(pattern)) {
    KLOCK_TRY(files, context.store->list(*of_files, store_deadline(context.settings), {}));
    for (LockState& file : files) states.push_back(std::move(file));
  }
  return states;
}

// Keeps only holds that have lasted for at least `age`, and only locks that have such holds. Returns how many
// holds were dropped because their age is unknown.
std::size_t keep_older(std::vector<LockState>& states, Duration age) {
  std::size_t unknown = 0;
  for (LockState& state : states)
    std::erase_if(state.holders, [&](const Holder& holder) {
      if (holder.cooldown) return true;
      if (!holder.held) ++unknown;
      return !holder.held || *holder.held < age;
    });
  std::erase_if(states, [](const LockState& state) { return state.holders.empty(); });
  return unknown;
}

// Only for people: a script wants just the holds that are known to be old.
void tell_unknown(const Context& context, std::size_t count) {
  if (count == 0 || (!context.say.verbose() && isatty(STDERR_FILENO) == 0)) return;
  const std::string holds = count == 1 ? "1 hold" : std::to_string(count) + " holds";
  context.say.tell(about("list", holds + " of unknown age left out", context.store->describe(),
                         "see them with klock list"));
}

}  // namespace

int status(const StatusRequest& request) {
  const std::string subject = request.names.size() == 1 ? request.names[0] : "status";
  const auto context = open_context(request.flags, "status");
  if (!context) return report_failure(request.flags, subject, context.error());
  allow_stale_reads(*context, subject);
  const auto states = look_at(*context, request);
  if (!states) return report_failure(context->say, subject, context->store->describe(), states.error());
  const std::string where = context->store->describe();
  if (const auto written =
          write_stdout(request.json ? status_json(*states, where) : status_text(*states, where));
      !written)
    return report_failure(context->say, subject, {}, written.error());
  if (states->empty() && !request.json) tell_nothing_found(*context, {}, "no locks are held");
  const bool taken = std::any_of(states->begin(), states->end(),
                                 [](const LockState& state) { return state.occupancy != Occupancy::free; });
  return taken ? k_exit_ok : k_exit_no;
}

int list(const ListRequest& request) {
  const auto context = open_context(request.flags, "list");
  if (!context) return report_failure(request.flags, "list", context.error());
  allow_stale_reads(*context, "list");
  auto states = list_matching(*context, request.pattern);
  const std::string where = context->store->describe();
  if (!states) return report_failure(context->say, "list", where, states.error());
  if (request.older_than) tell_unknown(*context, keep_older(*states, *request.older_than));
  if (states->empty() && !request.json && !request.names_only)
    tell_nothing_found(*context, request.pattern,
                       request.older_than        ? "no locks have been held for that long"
                       : request.pattern.empty() ? "no locks are held"
                                                 : "no locks of this name are held");
  std::string text;
  if (request.names_only)
    for (const LockState& state : *states)
      text += terminal_safe(first_bytes(state.lock.name, k_longest_shown)) + "\n";
  else
    text = request.json ? status_json(*states, where) : list_text(*states);
  if (const auto written = write_stdout(text); !written)
    return report_failure(context->say, "list", {}, written.error());
  return k_exit_ok;
}

}  // namespace klock
