// SPDX-License-Identifier: MIT
#include "app/run/plan.hpp"

#include "app/context.hpp"
#include "app/locking/make_claim.hpp"
#include "app/marks/typed_spelling.hpp"
#include "app/nesting/deferred_release.hpp"
#include "app/run/setsid_command.hpp"
#include "app/run/shell_command.hpp"
#include "holder/hold_environment.hpp"
#include "holder/identity.hpp"
#include "output/shell_quote.hpp"
#include "supervise/program.hpp"
#include "util/files/base_name.hpp"
#include "util/text/shell_word.hpp"

#include <algorithm>
#include <set>

namespace klock {
namespace {

// Returns one claim for each distinct lock, beginning with the claim for NAME.
Result<std::vector<Claim>> make_claims(const RunRequest& request, const Context& context) {
  const Settings& settings = context.settings;
  KLOCK_TRY(claim, make_claim(request, context));
  claim.min_hold = settings.min_hold.value;
  claim.reclaim = settings.on_gone.value == OnGone::reclaim;
  claim.ancestors = ancestor_tokens();
  if (request.latest) claim.max_waiters.reset();
  std::vector<Claim> claims{claim};
  for (const std::string& name : request.also) {
    KLOCK_TRY(also, make_lock_name(settings.prefix.value, name, {}));
    claim.lock = std::move(also);
    const auto same = [&](const Claim& other) { return other.lock.key == claim.lock.key; };
    if (std::none_of(claims.begin(), claims.end(), same)) claims.push_back(claim);
  }
  if (claims.size() > k_most_holds)
    return failure(ErrorKind::usage,
                   "at most " + std::to_string(k_most_holds) + " locks are allowed in one run");
  if (request.once) claims.front().once = make_once(*request.once, request.key.has_value(), settings);
  return claims;
}

// Looks up argv[0] and stores its path in `program`. Returns the reason if it cannot be run.
std::optional<Plan::Missing> find(const std::vector<std::string>& argv, std::string& program) {
  if (argv.empty()) return std::nullopt;
  auto found = find_program(argv[0]);
  if (const auto* missing = std::get_if<ProgramMissing>(&found))
    return Plan::Missing{argv[0], missing->error};
  program = std::get<std::string>(std::move(found));
  return std::nullopt;
}

ProcessInfo describe_holder_of(const Plan& plan, const RunRequest& request, const Settings& settings) {
  const std::vector<std::string>& argv = plan.command.argv;
  // An invocation of `klock each` takes its lock even without a program, and the word in its place may be a
  // secret.
  ProcessInfo who = describe_self(plan.missing || argv.empty() ? "klock" : std::string(base_name(argv[0])),
                                  settings.message.value);
  if (settings.record_command.value == RecordCommand::full) who.command = command_line(argv);
  who.is_reader = request.mode == Mode::shared;
  return who;
}

void plan_once(const RunRequest& request, Plan& plan) {
  const Claim& claim = plan.claims.front();
  plan.marks = {{claim.lock, claim.once->key}, plan.job_lock ? claim.job->name : ""};
  plan.work = work_of_run(request, claim.job->name);
  if (request.job) plan.note = {.job = plan.work.job, .work = plan.work.work, .argv = plan.work.argv};
}

// The statistics count a run once in each group, so only the run's first lock of a group has a result.
void set_holder(const ProcessInfo& who, std::vector<Claim>& claims) {
  std::set<std::string> groups;
  for (Claim& claim : claims) {
    claim.who = who;
    claim.who.has_result = groups.insert(group_of(claim.lock.name, claim.group)).second;
  }
}

}  // namespace

std::string command_line(const std::vector<std::string>& argv) {
  std::string line;
  for (const std::string& word : argv) line += (line.empty() ? "" : " ") + shell_quoted(word);
  return line;
}

std::vector<std::string> command_of(const RunRequest& request) {
  return request.shell_command ? shell_command(*request.shell_command) : request.command;
}

Result<CommandOptions> make_command_options(const RunRequest& request, const Settings& settings) {
  KLOCK_TRY(signal, stop_signal(settings));
  KLOCK_CHECK(check_kill_after(settings));
  CommandOptions options;
  KLOCK_TRY(argv, request.once && request.shell_command ? marking_shell_command(*request.shell_command)
                                                        : command_of(request));
  options.argv = std::move(argv);
  if (request.unless) options.check = shell_command(*request.unless);
  options.stop_signal = signal;
  options.kill_after = settings.kill_after.value;
  options.bound_forwarded = settings.kill_after.given();
  options.max_hold = settings.max_hold.value;
  options.stop_at_deadline = settings.on_lost.value == OnLost::stop;
  options.tree = settings.tree.value;
  options.report_start = false;
  return options;
}

std::optional<Plan::Missing> find_command(CommandOptions& command) {
  auto missing = command.program.empty() ? find(command.argv, command.program) : std::nullopt;
  wait_for_setsid(command);
  return missing;
}

JobRef job_of(const RunRequest& request, const LockName& lock, const Settings& settings) {
  JobRef job{.name = request.job.value_or(lock.name),
             .is_named = request.job.has_value(),
             .is_reader = request.mode == Mode::shared && !request.job && !request.expect,
             .time_to_record = settings.store_timeout.value};
  if (request.expect) job.expect = std::chrono::ceil<Milliseconds>(*request.expect);
  return job;
}

Result<std::optional<LockName>> lock_of_named_job(const JobRef& job, const LockName& lock,
                                                  const Settings& settings) {
  if (!job.is_named || settings.prefix.value + job.name == lock.key) return std::nullopt;
  KLOCK_TRY(own, make_lock_name(settings.prefix.value, job.name, {}));
  return std::optional(std::move(own));
}

PlannedWork planned_work(const RunRequest& request, const Context& context, const Plan& plan) {
  const Claim& claim = plan.claims.front();
  PlannedWork work{request, claim.lock, plan.job_lock, claim.job->name};
  if (claim.once) {
    const auto mark_in = [lock = claim.lock, once = *claim.once](const Context& place) {
      return find_mark(*place.store, lock, once, place.deadline());
    };
    work.key = claim.once->key;
    const bool needs_dashes = request.once->starts_with('-') && !request.name.starts_with('-');
    work.clear_command =
        context.command("once", "clear " + lock_arguments(request.name, request.key) +
                                    (needs_dashes ? " -- " : " ") + shell_word(*request.once));
    work.is_pending = [=, &context](Interrupt) {
      return mark_in(context).transform([](const auto& mark) { return !mark; });
    };
    work.may_be_marked_on_host = [=, wanted = plan.work](const Context& host) {
      const auto mark = mark_in(host).value_or(std::nullopt);
      return mark && match_mark(mark->note, wanted) == MarkMatch::done;
    };
    work.find_marked_on_host = [=, &context, key = *request.once](const Context&, Interrupt) {
      return mark_in(context).transform([&](const auto& mark) { return mark ? "" : key; });
    };
  }
  return work;
}

Result<Plan> make_plan(const RunRequest& request, const Context& context) {
  const Settings& settings = context.settings;
  Plan plan;
  KLOCK_TRY(claims, make_claims(request, context));
  KLOCK_TRY(pool, Pool::make(request, settings));
  KLOCK_TRY(command, make_command_options(request, settings));
  for (const Claim& claim : claims)
    await_deferred_release(context, pool ? std::span(pool->items()) : std::span(&claim.lock, 1));
  plan.claims = std::move(claims);
  plan.pool = std::move(pool);
  plan.command = std::move(command);
  plan.missing = find(plan.command.argv, plan.command.program);
  if (!plan.missing) plan.missing = find(plan.command.check, plan.command.check_program);
  set_holder(describe_holder_of(plan, request, settings), plan.claims);
  Claim& first = plan.claims.front();
  first.job = job_of(request, first.lock, settings);
  first.who.replaceable = request.replace;
  KLOCK_TRY(job_lock, lock_of_named_job(*first.job, first.lock, settings));
  plan.job_lock = std::move(job_lock);
  if (request.once) plan_once(request, plan);
  wait_for_setsid(plan.command);
  return plan;
}

}  // namespace klock
