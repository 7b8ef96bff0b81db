// SPDX-License-Identifier: MIT
// `klock status`: shows who holds the named locks, and who waits for them.
#include "app/compat/legacy_keys.hpp"
#include "app/context.hpp"
#include "app/jobs/job_lookup.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/lookup/resolve_name.hpp"
#include "commands/commands.hpp"
#include "output/jobs/jobs.hpp"
#include "output/state_text.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

#include <algorithm>

namespace klock {
namespace {

Result<std::vector<LockState>> inspect_locks(const Context& context, const StatusRequest& request,
                                             std::optional<std::vector<LockState>>& listed) {
  if (request.names.empty()) return context.store->list({}, context.deadline(), {});
  std::vector<LockState> states;
  // Listing all locks costs more than listing one name, but less than listing many names one by one.
  const bool lists_once = request.names.size() > 8;
  for (const std::string& name : request.names) {
    KLOCK_TRY(lock, lock_to_inspect(context.settings.prefix.value, name, request.key));
    KLOCK_TRY(found, inspect_with_legacy(*context.store, lock, context.deadline(), {}));
    if (!request.key && found.front().occupancy == Occupancy::free) {
      const Instant deadline = context.deadline();
      KLOCK_TRY(others, lists_once ? locks_listed_as(context, lock, deadline, listed)
                                   : locks_listed_as(context, lock, deadline, Interrupt{}));
      if (others.empty())
        warn_of_hidden_file(context, name);
      else
        found = std::move(others);
    } else if (!request.key) {
      KLOCK_TRY(file, held_file_of(context, lock, context.deadline(), {}));
      if (file) found.push_back(*std::move(file));
    }
    for (LockState& state : found) states.push_back(std::move(state));
  }
  return states;
}

// A free name is shown with its last run, with a run of its job under another lock, and with the items of its
// pool that are held. A store that does not tell these changes neither the answer nor the status.
std::string text_of_free_lock(const Context& context, const StatusRequest& request, LockState state,
                              const std::vector<LockState>& listed) {
  const auto job = job_of_free_lock(context, state.lock, request.key);
  if (job && !state.pause) state.pause = job->pause;
  std::string runs = job ? last_run_line(*job) : "";
  if (job && job->current)
    runs += "  " +
            describe_running(*job->current, arguments_for_lock(context, job->lock.name, job->current->key)) +
            "\n";
  std::vector<LockState> items;
  for (const LockState& item : listed)
    if (item.lock.name.starts_with(state.lock.name + ':') && item.occupancy != Occupancy::free)
      items.push_back(item);
  const std::string where = context.store->describe();
  return status_text({std::move(state)}, where) + runs + status_text(items, where);
}

std::string text_of_locks(const Context& context, const StatusRequest& request,
                          const std::vector<LockState>& states,
                          std::optional<std::vector<LockState>>& listed) {
  std::string text;
  for (const LockState& state : states) {
    if (state.occupancy != Occupancy::free || request.names.empty()) {
      text += status_text({state}, context.store->describe());
      continue;
    }
    const std::string items = (states.size() == 1 ? literal_pattern(state.lock.name) : "*") + ":*";
    if (!listed)
      listed = context.store->list(items, context.deadline(), {}).value_or(std::vector<LockState>());
    text += text_of_free_lock(context, request, state, *listed);
  }
  return text;
}

}  // namespace

int status(const StatusRequest& request) {
  const std::string subject = request.names.size() == 1 ? request.names[0] : "status";
  const auto context = open_context(request.flags, "status");
  if (!context) return report_failure(request.flags, subject, context.error());
  const KeptConnection connection(*context->store);
  allow_stale_reads(*context, subject);
  std::optional<std::vector<LockState>> listed;
  const auto states = inspect_locks(*context, request, listed);
  if (!states) return context->fail(subject, states.error());
  const std::string where = context->store->describe();
  if (const auto written = write_stdout(request.json ? status_json(*states, where)
                                                     : text_of_locks(*context, request, *states, listed));
      !written)
    return report_failure(context->say, subject, {}, written.error());
  if (states->empty() && !request.json) tell_nothing_found(*context, {}, "no locks are held");
  const bool taken = std::any_of(states->begin(), states->end(),
                                 [](const LockState& state) { return state.occupancy != Occupancy::free; });
  return taken ? k_exit_ok : k_exit_no;
}

}  // namespace klock
