// SPDX-License-Identifier: MIT
#include "app/dry_run/dry_run.hpp"

#include "app/dry_run/file_forecast.hpp"
#include "app/jobs/output_file.hpp"
#include "app/locking/lease_advice.hpp"
#include "app/run/start_hint.hpp"
#include "config/config_file.hpp"
#include "config/unread_settings.hpp"
#include "config/values/duration.hpp"
#include "flock/file_name.hpp"
#include "flock/flock_file.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

#include <cerrno>

namespace klock {
namespace {

// The program's own name stays, as a link such as sh or a busybox applet depends on it.
std::string absolute_program(const std::string& path) {
  if (path.starts_with('/')) return path;
  const std::size_t name = path.rfind('/') + 1;
  const std::string directory = real_path(path.substr(0, name));
  return directory + (directory.ends_with('/') ? "" : "/") + path.substr(name);
}

std::string source_of_store(const Setting<std::string>& url) {
  if (!url.given()) return {};
  if (url.origin == Origin::hold) return "the caller's hold";
  return url.from_file() ? config_file_of(url) : url.where;
}

// Fills in all that is known without asking the store.
DryRunReport describe_plan(const RunRequest& request, const Context& context, const Plan& plan) {
  const Settings& settings = context.settings;
  DryRunReport report;
  report.store = context.store->describe();
  report.source = source_of_store(settings.url_text);
  report.host_only = context.store->capabilities().host_only;
  for (LockName& name : planned_locks(plan)) report.locks.push_back({std::move(name)});
  report.mode = request.mode;
  report.slots = request.slots;
  report.lease = "none: the hold ends with its processes";
  if (context.store->capabilities().leases) {
    report.ttl = std::chrono::floor<Milliseconds>(settings.ttl.value);
    report.survives = survived_outage(settings);
    report.lease = format_duration(*report.ttl) + ": a running job survives " +
                   format_duration(report.survives) + " without the store";
  }
  report.once = request.once;
  report.job = request.job;
  report.output = request.output;
  report.expect = plan.claims.front().job->expect;
  if (settings.min_hold.value > Duration::zero())
    report.min_hold = std::chrono::ceil<Milliseconds>(settings.min_hold.value);
  report.program =
      plan.command.program.empty() ? plan.command.argv[0] : absolute_program(plan.command.program);
  report.unread_variables = unread_variables(settings);
  report.unread_files = unread_files(request.flags, settings);
  return report;
}

// If the command could not be started, says so and returns the status of a real run; otherwise returns 0.
int forecast_start(const std::string& name, const Context& context, const Plan& plan, DryRunReport& report) {
  const std::string& word = plan.missing ? plan.missing->program : plan.command.argv[0];
  const int error = plan.missing ? plan.missing->error : interpreter_error(word);
  if (error == 0) return k_exit_ok;
  report.forecast = {Forecast::Action::fail, describe_failed_start(word, error)};
  context.tell(name, report.forecast.reason,
               plan.missing ? missing_program_hint(word) : failed_exec_hint(word, error));
  if (plan.is_for_file) return k_exit_unavailable;
  return error == ENOENT ? k_exit_not_found : k_exit_cannot_execute;
}

Forecast with_conditions(Forecast forecast, const RunRequest& request) {
  if (request.unless && forecast.action == Forecast::Action::run)
    add_reason(forecast, "the check of --unless comes first, and may skip the command");
  if (request.latest && forecast.action == Forecast::Action::wait)
    add_reason(forecast, "earlier waiters with --latest or --replace would leave");
  return forecast;
}

using Forecaster = std::function<Result<Forecast>(const Plan&, DryRunReport&)>;

Result<Forecast> forecast_job(const Context& context, const Plan& plan, DryRunReport& report,
                              const Forecaster& forecaster) {
  if (report.output) KLOCK_CHECK(OutputFile::check(*report.output));
  KLOCK_TRY(forecast, forecaster(plan, report));
  if (!plan.job_lock) return forecast;
  const auto job = context.store->inspect(*plan.job_lock, context.deadline(), {});
  if (!job || !job->pause || is_among(job->holders, plan.claims.front().ancestors)) return forecast;
  return Forecast{Forecast::Action::give_up, plan.job_lock->name + " is " + describe_pause(*job->pause)};
}

int show_dry_run(const RunRequest& request, const Context& context, bool is_for_file,
                 const Forecaster& forecaster) {
  const auto fail = [&](const Error& error) { return context.fail(request.name, error); };
  auto plan = make_plan(request, context);
  if (!plan) return fail(plan.error());
  plan->is_for_file = is_for_file;
  if (!is_for_file) plan_move_check(request, context, *plan);
  DryRunReport report = describe_plan(request, context, *plan);
  int status = forecast_start(request.name, context, *plan, report);
  if (status == k_exit_ok) {
    const KeptConnection connection(*context.store);
    const auto forecast = forecast_job(context, *plan, report, forecaster);
    report.forecast = forecast ? with_conditions(*forecast, request)
                               : Forecast{Forecast::Action::fail, forecast.error().what};
    if (!forecast) status = fail(forecast.error());
  }
  const Status written = write_stdout(request.json ? dry_run_json(report) : dry_run_text(report));
  return written ? status : fail(written.error());
}

Result<std::string> path_to_lock(const FlockRequest& request) {
  if (!request.fd) return FlockFile::path_if_opened(request.name);
  KLOCK_TRY(file, FlockFile::inherit(*request.fd));
  return file.path();
}

}  // namespace

int dry_run(const RunRequest& request) {
  const auto context = open_context(request.flags, "run");
  if (!context) return report_failure(request.flags, request.name, context.error());
  return show_dry_run(request, *context, false, [&](const Plan& plan, DryRunReport& report) {
    return forecast_in_store(*context, plan, report);
  });
}

int dry_run(const FlockRequest& request) {
  const auto path = path_to_lock(request);
  if (!path) return report_failure(request.flags, request.name, path.error());
  auto context = open_context(request.flags, "flock");
  if (!context) return report_failure(request.flags, request.name, context.error());
  context->settings.wait.value = request.wait;
  RunRequest in_store = static_cast<const RunRequest&>(request);
  in_store.name = flock_name(*path);
  return show_dry_run(
      in_store, *context, true, [&](const Plan& plan, DryRunReport& report) -> Result<Forecast> {
        if (!path->empty()) return forecast_for_file(*context, plan, *path, request.fd, report);
        report.locks.clear();
        return Forecast{Forecast::Action::run, "the descriptor has no path, and so no lock in the store"};
      });
}

}  // namespace klock
