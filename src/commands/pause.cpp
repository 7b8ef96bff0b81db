// SPDX-License-Identifier: MIT
// `klock pause` and `klock resume`: keep everybody from getting a lock for a while.
#include "app/jobs/job_lookup.hpp"
#include "commands/commands.hpp"
#include "holder/identity.hpp"
#include "output/human_time.hpp"
#include "util/exit_status.hpp"
#include "util/random.hpp"
#include "util/text/wall_time.hpp"

#include <unistd.h>

namespace klock {
namespace {

Event pause_event(EventKind kind, const LockName& lock, const ProcessInfo& who) {
  Claim claim;
  claim.lock = lock;
  claim.token.value = random_hex128().value_or("");
  claim.who = who;
  return event_of(kind, claim);
}

// What a pause leaves as it is.
std::string limits_of_pause(const Context& context, const NamedJob& job) {
  const auto state = context.store->inspect(job.lock, store_deadline(context.settings), {});
  if (state && state->occupancy == Occupancy::held)
    return "its holder goes on, unless you use 'klock force-release'";
  return job.has_run ? "" : "no run of this name is recorded";
}

Result<int> pause_lock(const PauseRequest& request, const Context& context, const NamedJob& job) {
  const ProcessInfo who = describe_self("klock", context.settings.message.value);
  KLOCK_CHECK(
      context.store->facets().jobs->pause(job.lock, who, request.time, store_deadline(context.settings)));
  Event event = pause_event(EventKind::paused, job.lock, who);
  const auto time = std::chrono::ceil<Milliseconds>(request.time);
  event.reason = "for " + human_duration(time);
  static_cast<void>(context.store->history().record(event, store_deadline(context.settings), {}));
  // `klock jobs` finds the pause of a job that has not run yet by this line.
  event.job = JobRef{job.lock.name};
  if (!job.has_run) add_to_job(context, {event});
  const auto* const local = std::get_if<LocalUrl>(&context.settings.url);
  const bool is_per_user = local != nullptr && local->directory.empty();
  if (!is_per_user && isatty(STDERR_FILENO) == 0 && !context.say.verbose()) return k_exit_ok;
  const std::string what = "paused until " + local_time(event.wall_ms() + time.count()) +
                           (is_per_user ? ", but only for the user " + who.user + " on this host" : "");
  context.say.tell(about(request.name, what, context.store->describe(), limits_of_pause(context, job)));
  return k_exit_ok;
}

Result<int> resume_lock(const PauseRequest& request, const Context& context, const NamedJob& job) {
  KLOCK_TRY(was_paused, context.store->facets().jobs->resume(job.lock, store_deadline(context.settings)));
  if (!was_paused) {
    context.say.tell(about(request.name, "it is not paused", context.store->describe(), {}));
    return k_exit_no;
  }
  const Event event = pause_event(EventKind::resumed, job.lock, describe_self("klock", {}));
  static_cast<void>(context.store->history().record(event, store_deadline(context.settings), {}));
  return k_exit_ok;
}

int change_pause(const PauseRequest& request, const char* subcommand, decltype(pause_lock)* change) {
  const auto context = open_context(request.flags, subcommand);
  if (!context) return report_failure(request.flags, request.name, context.error());
  const KeptConnection connection(*context->store);
  const auto status = job_named(*context, request.name, request.key).and_then([&](const NamedJob& job) {
    return change(request, *context, job);
  });
  return status ? *status
                : report_failure(context->say, request.name, context->store->describe(), status.error());
}

}  // namespace

int pause_job(const PauseRequest& request) {
  return change_pause(request, "pause", pause_lock);
}

int resume_job(const PauseRequest& request) {
  return change_pause(request, "resume", resume_lock);
}

}  // namespace klock
