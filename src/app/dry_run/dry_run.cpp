// SPDX-License-Identifier: MIT
#include "app/dry_run/dry_run.hpp"

#include "app/dry_run/file_forecast.hpp"
#include "app/locking/ignore_pause.hpp"
#include "app/locking/lease_advice.hpp"
#include "config/config_file.hpp"
#include "config/unread_settings.hpp"
#include "config/values/duration.hpp"
#include "flock/file_name.hpp"
#include "flock/flock_file.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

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
  report.store = context.store->url();
  report.shown_store = context.url_to_paste();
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

Forecast with_conditions(Forecast forecast, const RunRequest& request) {
  if (request.unless && forecast.action == Forecast::Action::run)
    add_reason(forecast, "the check of --unless comes first, and may skip the command");
  if (request.latest && forecast.action == Forecast::Action::wait)
    add_reason(forecast, "earlier waiters with --latest or --replace would leave");
  return forecast;
}

using Forecaster = std::function<Result<Forecast>(DryRunReport&)>;

Result<Forecast> forecast_job(const Start& start, DryRunReport& report, const Forecaster& forecaster) {
  const Context& context = start.context;
  const Plan& plan = start.plan;
  const KeptConnection connection(*context.store);
  KLOCK_TRY(forecast, forecaster(report));
  if (!plan.job_lock) return forecast;
  const auto job = context.store->inspect(*plan.job_lock, context.deadline(), {});
  if (!job || !job->pause || is_among(job->holders, plan.claims.front().ancestors)) return forecast;
  return Forecast{Forecast::Action::give_up, plan.job_lock->name + " is " + describe_pause(*job->pause)};
}

int show_dry_run(Gate& gate, const Forecaster& forecaster) {
  const Status passed = gate.pass(Stage::line);
  const Start& start = gate.start();
  const RunRequest& request = start.request;
  const bool has_plan = !start.plan.claims.empty();
  if (!has_plan) return gate.refuse(passed.error());
  DryRunReport report = describe_plan(request, start.context, start.plan);
  const Result<Forecast> forecast =
      passed ? forecast_job(start, report, forecaster) : Unexpected(passed.error());
  int status = k_exit_ok;
  if (forecast) {
    report.forecast = with_conditions(*forecast, request);
  } else {
    report.forecast = {Forecast::Action::fail, forecast.error().what};
    status = gate.refuse(forecast.error());
  }
  const Status written = write_stdout(request.json ? dry_run_json(report) : dry_run_text(report));
  return written ? status : start.context.fail(request.name, written.error());
}

Result<std::string> path_to_lock(const FlockRequest& request) {
  if (!request.fd) return FlockFile::path_if_opened(request.name);
  KLOCK_TRY(file, FlockFile::inherit(*request.fd));
  return file.path();
}

}  // namespace

int dry_run(const RunRequest& request) {
  auto context = open_context(request.flags, "run");
  if (!context) return report_failure(request.flags, request.name, context.error());
  apply_ignore_pause(request, *context);
  Gate gate(request, *context);
  return show_dry_run(gate, [&](DryRunReport& report) { return forecast_in_store(gate, report); });
}

int dry_run(const FlockRequest& request) {
  const auto path = path_to_lock(request);
  if (!path) return refuse_file(request, path.error());
  auto context = open_context(request.flags, "flock");
  if (!context) return report_failure(request.flags, request.name, context.error());
  context->settings.wait.value = request.wait;
  const RunRequest in_store = request.named(flock_name(*path));
  apply_ignore_pause(in_store, *context);
  Gate gate(in_store, *context, k_flock_run);
  const int status = show_dry_run(gate, [&](DryRunReport& report) -> Result<Forecast> {
    if (!path->empty()) return forecast_for_file(gate, *path, request.fd, report);
    report.locks.clear();
    return Forecast{Forecast::Action::run, "the descriptor has no path, and so no lock in the store"};
  });
  const bool cannot_run = status == k_exit_not_found || status == k_exit_cannot_execute;
  return cannot_run ? k_exit_unavailable : status;  // as with flock(1)
}

}  // namespace klock
