// SPDX-License-Identifier: MIT
// `klock jobs`: shows the jobs of all hosts, checks them, or forgets one.
#include "output/jobs/jobs.hpp"

#include "app/jobs/job_lookup.hpp"
#include "app/jobs/job_writer.hpp"
#include "app/jobs/user_jobs.hpp"
#include "app/reports/batch_lookup.hpp"
#include "commands/commands.hpp"
#include "holder/hold_environment.hpp"
#include "holder/identity.hpp"
#include "jobs/job_line.hpp"
#include "output/display_width.hpp"
#include "output/escape.hpp"
#include "output/stdout.hpp"
#include "util/account.hpp"
#include "util/environment.hpp"
#include "util/exit_status.hpp"
#include "util/random.hpp"
#include "util/text/join.hpp"
#include "util/text/number.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

// The user of --user. Errors: usage; refused.
Result<std::optional<uid_t>> chosen_user(const Context& context, const JobsRequest& request) {
  if (!request.user) return std::nullopt;
  if (!is_default_store(context))
    return failure(ErrorKind::usage, "--user applies only to the default store",
                   "in this store, all users share a job's row");
  // The table calls a user without a name "uid 61234".
  const std::string& word = *request.user;
  auto uid = uid_of(word);
  if (!uid) uid = to_number<uid_t>(word.starts_with("uid ") ? word.substr(4) : word);
  if (!uid)
    return failure(ErrorKind::usage, "/etc/passwd has no user '" + word + "'", "use the user's number");
  if (*uid != geteuid() && geteuid() != 0)
    return failure(ErrorKind::refused, "only root sees the jobs of another user", "repeat this as root");
  return uid;
}

// For a name that means the caller's job: says which other users have such a job. nullopt if the caller has
// one, or nobody.
std::optional<Error> job_of_others(const Context& context, const std::string& name) {
  if (geteuid() != 0 || !is_default_store(context)) return std::nullopt;
  const UserContexts users(context, jobs_named(context, {name}));
  if (users.others().empty() || job_named(users.own(), name, {}).value_or(NamedJob()).has_run)
    return std::nullopt;
  std::vector<std::string> names;
  for (const Context& other : users.others()) names.push_back(user_of(other));
  return Error{ErrorKind::usage,
               "root has no such job, but " + join(names, ", ") + (names.size() == 1 ? " has" : " have"),
               "add " + user_option(users.others().front().other_user) + "to the line"};
}

int tell_of_no_job(const Context& context, const std::string& name) {
  context.tell(name, "there is no such job", "'" + context.command("jobs") + "' lists them");
  return k_exit_no;
}

Result<int> dismiss_failures(const Context& context, const std::string& name) {
  const KeptConnection connection(*context.store);
  KLOCK_TRY(job, job_named(context, name, {}));
  const Facets store = context.store->facets();
  KLOCK_TRY(stored, store.jobs->read_jobs(job.lock.name, context.deadline(), {}));
  if (stored.records.empty()) return tell_of_no_job(context, name);
  if (store.reports != nullptr)
    KLOCK_CHECK(store.reports->remove_reports({{job.lock, k_report_with_failures}}, context.deadline()));
  KLOCK_TRY(token, random_hex128());
  const Claim claim{
      .lock = job.lock, .token = {token}, .who = describe_self("klock", {}), .job = JobRef{job.lock.name}};
  KLOCK_CHECK(store.jobs->append_to_job(
      job.lock.name, shifted_lines(dismissal_line(claim), Milliseconds(stored.now_ms - wall_ms())),
      context.deadline()));
  return k_exit_ok;
}

Result<int> forget_job(const Context& context, const std::string& name) {
  const KeptConnection connection(*context.store);
  KLOCK_TRY(job, job_named(context, name, {}));
  forget_reports(context, job.lock);
  auto forgotten = context.store->facets().jobs->forget_job(job.lock.name, context.deadline());
  if (const auto state = context.store->inspect(job.lock, context.deadline(), {}); state && state->pause)
    JobWriter(context, Duration::max())
        .note_pause(job.lock, rest_of_pause(context, job.lock, *state->pause).value_or(k_job_life));
  KLOCK_TRY(was_there, std::move(forgotten));
  return was_there ? k_exit_ok : tell_of_no_job(context, name);
}

Result<int> forget_for_user(const Context& context, const JobsRequest& request) {
  KLOCK_TRY(user, chosen_user(context, request));
  const std::string& name = request.patterns.front();
  if (const auto others = user ? std::nullopt : job_of_others(context, name)) {
    context.tell(name, others->what, others->hint.text);
    return k_exit_no;
  }
  const UserContexts users(context, jobs_named(context, {name}), user.value_or(geteuid()));
  tell_of_missing(context, name, false);
  if (users.all().empty()) return tell_of_no_job(context, name);
  return (request.failed ? dismiss_failures : forget_job)(*users.all().front(), name);
}

std::string table_of_jobs(const std::vector<JobStatus>& jobs, bool with_output) {
  if (isatty(STDOUT_FILENO) == 0) return jobs_table(jobs, false, 0, with_output);
  const bool has_colour = variable_text("NO_COLOR").empty() && variable_text("TERM") != "dumb";
  return jobs_table(jobs, has_colour, terminal_size(STDOUT_FILENO).width, with_output);
}

bool is_single_name(const std::string& pattern) {
  return !pattern.empty() && !has_wildcard(pattern);
}

// Which jobs a request is about.
struct JobChoice {
  std::vector<std::string> patterns;
  std::optional<uid_t> user;
  // In a check, the job of another user must not stand in for the caller's.
  bool names_mean_own_jobs;

  JobFilter filter(bool is_of_others) const {
    std::vector<std::string> some = patterns;
    if (is_of_others && names_mean_own_jobs && std::erase_if(some, is_single_name) > 0 && some.empty())
      return [](const std::string&) { return false; };
    return jobs_matcher(some);
  }
  bool has_only_names() const { return !patterns.empty() && std::ranges::all_of(patterns, is_single_name); }
  std::optional<uid_t> user_to_ask() const {
    return names_mean_own_jobs && has_only_names() ? geteuid() : user;
  }
  bool names(const JobStatus& job) const {
    return std::ranges::any_of(patterns, [&](const std::string& pattern) {
      return is_single_name(pattern) && jobs_matcher({pattern})(job.lock.name);
    });
  }
};

struct FoundJobs {
  std::vector<JobStatus> rows;
  std::vector<MissingDirectory> missing;
  std::vector<std::string> full_directories;  // only for a check
  Status view_of_users;
};

// One message for each place in which a job could fail unseen.
std::string unseen_places(const Context& context, const FoundJobs& found, const JobChoice& choice) {
  std::string text;
  const auto add = [&](const std::string& what, const std::string& hint) {
    text += about("jobs", what, context.store->describe(), hint) + "\n";
  };
  if (const Status& view = found.view_of_users; !view)
    add("not all jobs can be checked: " + view.error().what, view.error().hint.text);
  for (const std::string& path : found.full_directories)
    add("the file system of " + path + " is so full that results are no longer recorded",
        "free some space there");
  for (const MissingDirectory& directory : found.missing)
    if (directory.cause == MissingDirectory::Cause::unread_entry && !choice.has_only_names())
      add("not all jobs can be checked: " + describe_missing(directory),
          "see 'The jobs of all users' in klock-jobs(1)");
  return text;
}

// A check that has printed a line fails the job that runs it, and would report that failure for ever.
void drop_callers_jobs(std::vector<JobStatus>& jobs, const JobChoice& choice) {
  for (const Token& token : ancestor_tokens())
    std::erase_if(jobs, [&, id = token.id()](const JobStatus& job) {
      return std::ranges::count(job.open_ids, id) > 0 && !choice.names(job);
    });
}

// One message for each expected job of a missing directory.
std::string missing_jobs(const Context& context, const std::vector<MissingDirectory>& missing,
                         const JobChoice& choice) {
  std::string text;
  for (const MissingDirectory& directory : missing) {
    const JobFilter is_wanted = choice.filter(directory.uid != geteuid());
    for (const std::string& name : directory.expected)
      if (is_wanted(name))
        text += about(shown_job_name(name), "cannot be checked: " + describe_missing(directory),
                      context.store->describe(),
                      "if the job is retired, run: " +
                          context.command("jobs", "--forget " + user_option(directory.uid) +
                                                      lock_arguments(shown_job_name(name)))) +
                "\n";
  }
  return text;
}

// One message for each pattern that leaves nothing to check.
std::string unchecked_patterns(const Context& context, const FoundJobs& found, const JobChoice& choice) {
  std::string text;
  for (const std::string& pattern : choice.patterns.empty() ? std::vector<std::string>(1) : choice.patterns) {
    const JobChoice one{{pattern}, choice.user, choice.names_mean_own_jobs};
    const JobFilter own = one.filter(false), of_others = one.filter(true);
    const auto is_checked = [&](const JobStatus& job) {
      return job.expect && (job.user.empty() ? own : of_others)(job.lock.name);
    };
    if (std::ranges::any_of(found.rows, is_checked) || !missing_jobs(context, found.missing, one).empty())
      continue;
    const auto others =
        !choice.user && is_single_name(pattern) ? job_of_others(context, pattern) : std::nullopt;
    text += (others ? about(pattern, *others, context.store->describe())
                    : about(pattern, "no such job has --expect", context.store->describe(),
                            "check that the job is started, with --expect and with this store and prefix")) +
            "\n";
  }
  return text;
}

std::string text_of_jobs(const Context& context, const JobsRequest& request, const FoundJobs& found,
                         const JobChoice& choice) {
  using What = JobsRequest::What;
  const std::vector<JobStatus>& jobs = found.rows;
  if (request.what == What::json) return jobs_json(jobs);
  if (request.what == What::prometheus) return jobs_prometheus(jobs, context.store->url());
  if (request.what == What::table) return table_of_jobs(jobs, request.failed);
  if (request.what == What::check)
    return unseen_places(context, found, choice) + unchecked_patterns(context, found, choice) +
           missing_jobs(context, found.missing, choice) +
           job_alerts(jobs, request.failed, context.store->describe());
  std::string text;
  for (std::size_t i = 0; i < jobs.size(); ++i)
    if (i == 0 || jobs[i].name != jobs[i - 1].name) text += terminal_safe(jobs[i].name) + "\n";
  return text;
}

Result<std::vector<JobStatus>> read_jobs_and_batches(const Context& context, const JobsRequest& request,
                                                     const JobFilter& is_wanted) {
  const KeptConnection connection(*context.store);
  KLOCK_TRY(jobs, read_jobs(context, is_wanted));
  if (request.what == JobsRequest::What::names && !request.failed) return jobs;
  const Status added = add_batches(context, jobs);
  // Without the reports, a batch with failed items may look fine.
  if (request.failed && request.what == JobsRequest::What::check) KLOCK_CHECK(added);
  if (!added) tell_of_unread_reports(context, "jobs", added.error());
  return jobs;
}

Result<FoundJobs> find_jobs(const Context& context, const JobsRequest& request, const JobChoice& choice) {
  const JobFilter own = choice.filter(false), of_others = choice.filter(true);
  const Status view = choice.user_to_ask() == geteuid() ? Status() : check_view_of_users(context);
  if (request.what != JobsRequest::What::check) tell_of_hidden_users(context, "jobs", view);
  std::vector<std::string> full;
  const auto read = [&](const Context& user) {
    if (request.what == JobsRequest::What::check)
      std::ranges::move(user.store->facets().jobs->full_directories(), std::back_inserter(full));
    return read_jobs_and_batches(user, request, user.other_user ? of_others : own);
  };
  KLOCK_TRY(rows, collect_jobs(UserContexts(context, own, choice.user_to_ask()), read));
  return FoundJobs{std::move(rows), tell_of_missing(context, "jobs", true), std::move(full), view};
}

Result<int> show_jobs(const Context& context, const JobsRequest& request) {
  allow_stale_reads(context, "jobs");
  KLOCK_TRY(user, chosen_user(context, request));
  const bool is_check = request.what == JobsRequest::What::check;
  const JobChoice choice{request.patterns, user, is_check && !user};
  KLOCK_TRY(found, find_jobs(context, request, choice));
  if (is_check) drop_callers_jobs(found.rows, choice);
  if (request.failed && !is_check)
    std::erase_if(found.rows, [](const JobStatus& job) { return !job.has_failure(); });
  const std::string text = text_of_jobs(context, request, found, choice);
  if (found.rows.empty() && request.what == JobsRequest::What::table)
    tell_nothing_found(context, join(request.patterns, " "),
                       request.failed ? "no job has failed" : "no job has run");
  KLOCK_CHECK(write_stdout(text));
  for (const JobStatus& job : found.rows)
    if (job.pause && request.what == JobsRequest::What::table && isatty(STDOUT_FILENO) != 0)
      context.tell(name_with_user(job.name, job.user), describe_pause(*job.pause));
  return is_check && !text.empty() ? k_exit_no : k_exit_ok;
}

}  // namespace

int jobs(const JobsRequest& request) {
  const auto context = open_context(request.flags, "jobs");
  if (!context) return report_failure(request.flags, "jobs", context.error());
  const auto status =
      (request.what == JobsRequest::What::forget ? forget_for_user : show_jobs)(*context, request);
  return status ? *status : context->fail("jobs", status.error());
}

}  // namespace klock
