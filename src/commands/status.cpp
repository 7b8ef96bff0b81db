// SPDX-License-Identifier: MIT
// `klock status`: shows who holds the named locks, and who waits for them, and how far a batch is.
#include "app/context.hpp"
#include "app/jobs/item_lookup.hpp"
#include "app/jobs/job_lookup.hpp"
#include "app/jobs/lock_pattern.hpp"
#include "app/jobs/user_jobs.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/lookup/resolve_name.hpp"
#include "app/reports/batch_lookup.hpp"
#include "commands/commands.hpp"
#include "output/jobs/batch_text.hpp"
#include "output/jobs/jobs.hpp"
#include "output/state_text.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

Result<std::vector<LockState>> inspect_name(const Context& context, const StatusRequest& request,
                                            const std::string& name, ListOfLocks& listed) {
  KLOCK_TRY(lock, lock_to_inspect(context.settings.prefix.value, name, request.key));
  // Listing all locks costs more than listing one name, but less than listing many names one by one.
  ListOfLocks* const all = request.names.size() > 8 ? &listed : nullptr;
  KLOCK_TRY(found, inspect_by_name(context, lock, request.key.has_value(), all));
  if (request.key || found.front().lock.key != lock.key) return found;
  if (found.front().occupancy == Occupancy::free) {
    warn_of_hidden_file(context, name);
  } else {
    KLOCK_TRY(file, held_file_of(context, lock, context.deadline(), {}));
    if (file) found.push_back(*std::move(file));
  }
  return found;
}

// A job that has the typed name keeps its last run, unless the item's lock is in use.
Result<std::vector<LockState>> inspect_name_or_item(const Context& context, const StatusRequest& request,
                                                    const std::string& name, ListOfLocks& listed) {
  KLOCK_TRY(item, item_spelled_as(context, name, request.key));
  if (item.empty()) return inspect_name(context, request, name, listed);
  KLOCK_TRY(state, context.store->inspect(item.front(), context.deadline(), {}));
  if (!state.is_in_use() && has_run(context, normal_word(name)).value_or(false))
    return inspect_name(context, request, name, listed);
  for (const LockName& earlier : std::span(item).subspan(1))
    if (!state.pause)
      state.pause = context.store->inspect(earlier, context.deadline(), {}).value_or(LockState()).pause;
  return std::vector{std::move(state)};
}

// A pattern may be a name too. That is shown if it is in use, or if the pattern matches nothing.
Result<std::vector<LockState>> inspect_argument(const Context& context, const StatusRequest& request,
                                                const std::string& name, ListOfLocks& listed) {
  KLOCK_TRY(may_match, is_pattern(context, name, request.key));
  KLOCK_TRY(matches, may_match ? locks_of_pattern(context, name, true) : std::vector<LockState>());
  auto named = inspect_name_or_item(context, request, name, listed);
  if (matches.empty()) return named;
  for (LockState& state : named.value_or(std::vector<LockState>()))
    if (state.is_in_use() &&
        std::ranges::none_of(matches, [&](const LockState& one) { return one.lock.key == state.lock.key; }))
      matches.push_back(std::move(state));
  return matches;
}

Result<std::vector<LockState>> inspect_locks(const Context& context, const StatusRequest& request,
                                             ListOfLocks& listed) {
  if (request.names.empty()) return context.store->list({}, context.deadline(), {});
  std::vector<LockState> states;
  for (const std::string& name : request.names) {
    KLOCK_TRY(found, inspect_argument(context, request, name, listed));
    for (LockState& state : found) states.push_back(std::move(state));
  }
  return states;
}

// `items` are the listed locks, among which the running items of a batch are found.
std::string text_of_lock(const Context& context, const LockState& state, const BatchStatus* batch,
                         const std::vector<LockState>& items) {
  const std::string where = context.store->describe();
  if (batch == nullptr) return status_text({state}, where);
  return status_text(state, where, *batch,
                     batch_lines(state.lock.name, *batch, items, isatty(STDOUT_FILENO) == 1));
}

// The caller's job, or else that of the user who has run it last. Such a record can name any user.
std::optional<JobStatus> job_of_any_user(const UserContexts& users, const LockName& lock,
                                         const std::optional<std::string>& key) {
  auto job = job_of_free_lock(users.own(), lock, key);
  if (job && !job->runs.empty()) return job;
  const auto last_start = [](const std::optional<JobStatus>& one) {
    return !one                ? 0
           : one->current      ? one->current->start_ms
           : one->runs.empty() ? 0
                               : one->runs.front().start_ms;
  };
  for (const Context& other : users.others())
    if (auto theirs = job_of_free_lock(other, lock, key); last_start(theirs) > last_start(job)) {
      job = std::move(theirs);
      for (JobRun& run : job->runs) run.user = job->user;
    }
  return job;
}

// A free name is shown with its last run, with a run of its job under another lock, and with the items of its
// pool that are held. A store that does not tell these changes neither the answer nor the status.
std::string text_of_free_lock(const Context& context, const UserContexts& users, const StatusRequest& request,
                              LockState state, const BatchStatus* batch,
                              const std::vector<LockState>& listed) {
  auto job = job_of_any_user(users, state.lock, request.key);
  if (job && batch != nullptr) job->batch = *batch;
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
  return text_of_lock(context, state, batch, {}) + runs + status_text(items, context.store->describe());
}

JobFilter jobs_of_arguments(const Context& context, const std::vector<std::string>& names) {
  return [named = jobs_named(context, names), matching = jobs_matcher(names)](const std::string& job) {
    return named(job) || matching(job);
  };
}

std::string text_of_locks(const Context& context, const StatusRequest& request,
                          const std::vector<LockState>& states, const Batches& batches, ListOfLocks& listed) {
  std::string text;
  std::optional<UserContexts> users;
  for (const LockState& state : states) {
    const BatchStatus* const batch = find_batch(batches, state.lock);
    const bool is_free = state.occupancy == Occupancy::free && !request.names.empty();
    if (!is_free && batch == nullptr) {
      text += status_text({state}, context.store->describe());
      continue;
    }
    const std::string items = (states.size() == 1 ? literal_pattern(state.lock.name) : "*") + ":*";
    if (!listed)
      listed = context.store->list(items, context.deadline(), {}).value_or(std::vector<LockState>());
    if (is_free && !users) users.emplace(context, jobs_of_arguments(context, request.names));
    text += is_free ? text_of_free_lock(context, *users, request, state, batch, *listed)
                    : text_of_lock(context, state, batch, *listed);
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
  ListOfLocks listed;
  const auto states = inspect_locks(*context, request, listed);
  if (!states) return context->fail(subject, states.error());
  Batches batches;
  if (auto found = request.names.empty() ? Batches() : batches_of(*context, *states, {}))
    batches = *std::move(found);
  else
    tell_of_unread_reports(*context, subject, found.error());
  const std::string text =
      request.json ? status_json(*states, context->store->url(), request.names.empty() ? nullptr : &batches)
                   : text_of_locks(*context, request, *states, batches, listed);
  tell_of_missing(*context, subject, false);
  if (const auto written = write_stdout(text); !written)
    return report_failure(context->say, subject, {}, written.error());
  if (states->empty() && !request.json) tell_nothing_found(*context, {}, "no locks are held");
  const bool taken = std::any_of(states->begin(), states->end(),
                                 [](const LockState& state) { return state.occupancy != Occupancy::free; });
  return taken ? k_exit_ok : k_exit_no;
}

}  // namespace klock
