// SPDX-License-Identifier: MIT
// `klock pause` and `klock resume`: keep everybody from getting a lock for a while.
#include "app/jobs/idle_wait.hpp"
#include "app/jobs/item_lookup.hpp"
#include "app/jobs/job_lookup.hpp"
#include "app/jobs/job_writer.hpp"
#include "app/jobs/user_jobs.hpp"
#include "commands/commands.hpp"
#include "holder/identity.hpp"
#include "output/escape.hpp"
#include "output/human_time.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"
#include "util/random.hpp"
#include "util/text/url_secrets.hpp"
#include "util/text/wall_time.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

struct SelectedJob : NamedJob {
  bool by_pattern = false;
  bool is_of_other_user = false;  // it has a row without a note in the caller's records
};

// What one argument stands for. A pattern without a star has the job of its literal name too.
struct Selection {
  std::string argument;
  bool is_pattern;
  std::vector<SelectedJob> jobs;
  bool has_no_match = false;  // the records are known, and the pattern has only its literal name
};

class PauseChange {
 public:
  PauseChange(const PauseRequest& request, const Context& context) : request_(request), context_(context) {}

  Result<int> perform() {
    // No pause changes if an argument is not valid.
    std::vector<Selection> selections;
    for (const std::string& argument : request_.names) {
      KLOCK_TRY(selection, select(subject_ = argument));
      selections.push_back(std::move(selection));
    }
    // A job that is also named counts as named.
    std::ranges::stable_sort(selections, {}, &Selection::is_pattern);
    for (const Selection& selection : selections) {
      subject_ = selection.argument;
      if (selection.jobs.empty())
        refuse("no recorded job matches", hint_to_list_jobs());
      else
        KLOCK_CHECK(resumes() ? resume(selection) : pause(selection));
    }
    // Only now, so that a closed pipe cannot end klock halfway.
    if (!names_.empty()) KLOCK_CHECK(write_stdout(names_));
    if (status_ != k_exit_ok || !request_.wait) return status_;
    return await_idle_jobs(context_, done_, *request_.wait);
  }

  const std::string& subject() const { return subject_; }  // the argument that an error is about

 private:
  bool resumes() const { return request_.time == Duration::zero(); }
  bool is_done(const NamedJob& job) const {
    return std::ranges::count(done_, job.lock.key, &LockName::key) > 0;
  }

  std::string hint_to_list_jobs() const { return "'" + context_.command("jobs") + "' lists the jobs"; }

  void refuse(const std::string& what, const std::string& hint) {
    context_.tell(subject_, what, hint);
    status_ = k_exit_no;
  }

  // The pause that this user can change.
  Result<std::optional<Pause>> pause_of(const NamedJob& job) const {
    KLOCK_TRY(state, context_.store->inspect(job.lock, context_.deadline(), {}));
    if (state.pause && state.pause->binds_all_users) state.pause.reset();
    return std::move(state.pause);
  }

  bool may_be_pattern(const std::string& argument) const { return has_wildcard(argument) && !request_.key; }

  Result<Selection> select(const std::string& argument) const {
    // The ? of a URL is no wildcard.
    const bool may_be_item = !may_be_pattern(argument) || has_url_secret(argument);
    KLOCK_TRY(item,
              may_be_item ? item_spelled_as(context_, argument, request_.key) : std::vector<LockName>());
    return item.empty() ? select_jobs(argument) : select_item(argument, item);
  }

  // The typed name may be a lock too, which nobody uses just now. So that name is selected as well.
  Result<Selection> select_item(const std::string& argument, const std::vector<LockName>& item) const {
    Selection selection{argument, false, {}};
    for (const LockName& lock : std::span(item).first(resumes() ? item.size() : 1))
      selection.jobs.push_back({{lock, true}});
    if (has_url_secret(argument) || !make_lock_name(context_.settings.prefix.value, argument, {}))
      return selection;
    KLOCK_TRY(named, job_named(users_.own(), argument, {}));
    selection.jobs.push_back({named});
    return selection;
  }

  Selection select_name(const std::string& argument, const NamedJob& own) const {
    Selection selection{argument, false, {{own}}};
    if (request_.key) return selection;
    for (const Context& other : users_.others())
      if (const auto job = job_named(other, argument, {}); job && job->has_run) {
        selection.jobs.front().has_run = true;
        selection.jobs.push_back({{lock_to_pause(context_, job->lock, true), true}, false, true});
      }
    return selection;
  }

  Result<Selection> select_jobs(const std::string& argument) const {
    const auto named = job_named(users_.own(), argument, request_.key);
    const bool has_star = argument.find('*') != argument.npos;
    if (!named && (!may_be_pattern(argument) || named.error().kind != ErrorKind::usage)) KLOCK_CHECK(named);
    Selection selection{argument, has_star, {}};
    if (named) {
      const Selection literal = select_name(argument, *named);
      if (!may_be_pattern(argument) || literal.jobs.front().has_run) return literal;
      KLOCK_TRY(pause, resumes() && has_star ? pause_of(*named) : std::nullopt);
      if (pause) return literal;
      if (!has_star) selection = literal;
    }
    const auto jobs = read_jobs_of_users(context_, {argument});
    if (!jobs && (has_star || jobs.error().kind != ErrorKind::refused)) KLOCK_CHECK(jobs);
    for (const JobStatus& job : jobs.value_or(std::vector<JobStatus>())) {
      // An earlier pause gives the literal name a record.
      if (!has_star && named && job.lock.key == named->lock.key) continue;
      selection.is_pattern = true;
      const bool is_of_other_user = !job.user.empty();
      selection.jobs.push_back(
          {{lock_to_pause(context_, job.lock, is_of_other_user)}, true, is_of_other_user});
    }
    if (!selection.is_pattern) KLOCK_CHECK(named);
    selection.has_no_match = jobs && !selection.is_pattern;
    return selection;
  }

  void record_change(const SelectedJob& job) {
    const Claim claim{.lock = job.lock, .token = {random_hex128().value_or("")}, .who = who_};
    Event event = event_of(resumes() ? EventKind::resumed : EventKind::paused, claim);
    if (!resumes()) event.reason = "for " + human_duration(std::chrono::ceil<Milliseconds>(request_.time));
    static_cast<void>(context_.store->history().record(event, context_.deadline(), {}));
    if (!job.has_other_key && !job.is_of_other_user) writer_.note_pause(job.lock, request_.time);
  }

  Status pause_one(const SelectedJob& job) {
    ProcessInfo who = who_;
    who.by_pattern = job.by_pattern;
    KLOCK_TRY(earlier, job.by_pattern ? pause_of(job) : std::nullopt);
    const auto rest = earlier ? rest_of_pause(context_, job.lock, *earlier) : std::nullopt;
    const Milliseconds time = std::chrono::ceil<Milliseconds>(request_.time);
    if (earlier && !earlier->who.by_pattern) {
      if (!rest || *rest >= time) return {};
      who = earlier->who;
    }
    KLOCK_CHECK(context_.store->facets().jobs->pause(job.lock, who, request_.time, context_.deadline()));
    record_change(job);
    if (earlier && rest > time)
      context_.tell(shown_job_name(job.lock.name),
                    "its pause is shortened: it was " + describe_pause(*earlier),
                    "a pattern never shortens a pause that was made by name");
    return {};
  }

  // What the pause of a single name leaves as it is.
  std::string limits_of_pause(const Selection& selection) const {
    const NamedJob& job = selection.jobs.front();
    const auto state = context_.store->inspect(job.lock, context_.deadline(), {});
    if (state && state->occupancy == Occupancy::held)
      return "its holder goes on, unless you use '" + context_.command("force-release") + "'";
    if (selection.has_no_match) return hint_to_list_jobs();
    return job.has_run ? "" : "no run of this name is recorded";
  }

  Status pause(const Selection& selection) {
    const std::string until = local_time(wall_ms() + std::chrono::ceil<Milliseconds>(request_.time).count());
    for (const SelectedJob& job : selection.jobs) {
      if (is_done(job)) continue;
      KLOCK_CHECK(pause_one(job));
      add_done(job);
    }
    const HostStore* const host = context_.store->facets().host;
    const bool is_per_user = host != nullptr && (geteuid() != 0 || !host->has_view());
    const std::string what =
        selection.has_no_match ? "no recorded job matches, so only this exact name is paused" : "paused";
    if (selection.has_no_match || is_per_user || isatty(STDERR_FILENO) != 0 || context_.say.verbose())
      context_.tell(
          subject_,
          what + " until " + until + (is_per_user ? ", but only for the user " + user_name(geteuid()) : ""),
          selection.is_pattern ? "" : limits_of_pause(selection));
    return {};
  }

  // Returns whether the job was paused.
  Result<bool> resume_one(const SelectedJob& job) {
    if (is_done(job)) return true;
    if (job.by_pattern) {
      KLOCK_TRY(pause, pause_of(job));
      if (!pause) return false;
      if (!pause->who.by_pattern) {
        context_.tell(shown_job_name(job.lock.name), "stays " + describe_pause(*pause),
                      "resume it by its name");
        return true;
      }
    }
    KLOCK_TRY(was_paused, context_.store->facets().jobs->resume(job.lock, context_.deadline()));
    if (!was_paused) return false;
    record_change(job);
    add_done(job);
    return true;
  }

  Status resume(const Selection& selection) {
    bool any = false;
    for (const SelectedJob& job : selection.jobs) {
      KLOCK_TRY(was_paused, resume_one(job));
      any |= was_paused;
    }
    const bool stays = tell_of_other_pauses(selection);
    if (!any && !stays) refuse(selection.is_pattern ? "no matching job is paused" : "it is not paused", {});
    if (stays && (!any || geteuid() != 0)) status_ = k_exit_refused;
    return {};
  }

  // In the default store, nobody ends the pause of another user. Returns whether there is one.
  bool tell_of_other_pauses(const Selection& selection) const {
    if (!is_default_store(context_)) return false;
    bool any = false;
    const auto tell = [&](const std::string& name, const Pause& pause, const std::string& user) {
      context_.tell(name, "stays " + describe_pause(pause), "resume it as " + user);
      any = true;
    };
    for (const SelectedJob& job : selection.jobs)
      if (const auto state = context_.store->inspect(job.lock, context_.deadline(), {});
          state && state->pause && state->pause->binds_all_users)
        tell(shown_job_name(job.lock.name), *state->pause, "root");
    for (const Context& other : users_.others())
      if (const auto job = job_of_free_lock(other, selection.jobs.front().lock, {});
          job && job->pause && !job->pause->binds_all_users)
        tell(job->name, *job->pause, job->user);
    return any;
  }

  void add_done(const SelectedJob& job) {
    done_.push_back(job.lock);
    if (job.by_pattern) names_ += terminal_safe(shown_job_name(job.lock.name)) + "\n";
  }

  const PauseRequest& request_;
  const Context& context_;
  const ProcessInfo who_ = describe_administrator(resumes() ? "" : context_.settings.message.value);
  const UserContexts users_{context_, jobs_named(context_, request_.names)};
  JobWriter writer_{context_, Duration::max()};
  std::string subject_;
  std::vector<LockName> done_;
  std::string names_;  // a line for each job that a pattern has paused or resumed
  int status_ = k_exit_ok;
};

int change_pause(const PauseRequest& request, const char* subcommand) {
  const auto context = open_context(request.flags, subcommand);
  if (!context) return report_failure(request.flags, request.names.front(), context.error());
  const KeptConnection connection(*context->store);
  const bool pauses_by_pattern =
      request.time != Duration::zero() && !request.key &&
      std::ranges::any_of(request.names, [](auto& name) { return has_wildcard(name); });
  if (pauses_by_pattern) tell_of_hidden_users(*context, subcommand, check_view_of_users(*context));
  PauseChange change(request, *context);
  const auto status = change.perform();
  tell_of_missing(*context, subcommand, true);
  return status ? *status : context->fail(change.subject(), status.error());
}

}  // namespace

int pause_job(const PauseRequest& request) {
  return change_pause(request, "pause");
}

int resume_job(const PauseRequest& request) {
  return change_pause(request, "resume");
}

}  // namespace klock
