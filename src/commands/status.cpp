// SPDX-License-Identifier: MIT
// `klock status`: shows who holds the named locks, and who waits for them.
#include "app/compat/legacy_keys.hpp"
#include "app/context.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/lookup/resolve_name.hpp"
#include "app/lookup/similar_locks.hpp"
#include "app/slip_warnings.hpp"
#include "commands/commands.hpp"
#include "output/state_text.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

#include <algorithm>

namespace klock {
namespace {

Result<std::vector<LockState>> inspect_locks(const Context& context, const StatusRequest& request) {
  if (request.names.empty()) return context.store->list({}, store_deadline(context.settings), {});
  std::vector<LockState> states;
  // Listing all locks costs more than listing one name, but less than listing many names one by one.
  const bool lists_once = request.names.size() > 8;
  std::optional<std::vector<LockState>> listed;
  for (const std::string& name : request.names) {
    KLOCK_TRY(lock, lock_to_inspect(context.settings.prefix.value, name, request.key));
    KLOCK_TRY(found, inspect_with_legacy(*context.store, lock, store_deadline(context.settings), {}));
    if (!request.key && found.front().occupancy == Occupancy::free) {
      const Instant deadline = store_deadline(context.settings);
      KLOCK_TRY(others, lists_once ? locks_listed_as(context, lock, deadline, listed)
                                   : locks_listed_as(context, lock, deadline, Interrupt{}));
      if (others.empty()) {
        warn_of_slips_in_name(name, std::nullopt, context);
        warn_of_slips_in_free_name(name, context);
        warn_unless_surely_free(context, name);
      } else {
        found = std::move(others);
      }
    } else if (!request.key) {
      KLOCK_TRY(file, held_file_of(context, lock, store_deadline(context.settings), {}));
      if (file) found.push_back(*std::move(file));
    }
    for (LockState& state : found) states.push_back(std::move(state));
  }
  return states;
}

}  // namespace

int status(const StatusRequest& request) {
  const std::string subject = request.names.size() == 1 ? request.names[0] : "status";
  const auto context = open_context(request.flags, "status");
  if (!context) return report_failure(request.flags, subject, context.error());
  allow_stale_reads(*context, subject);
  const auto states = inspect_locks(*context, request);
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

}  // namespace klock
