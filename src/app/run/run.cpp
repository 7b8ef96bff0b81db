// SPDX-License-Identifier: MIT
#include "app/run/run.hpp"

#include "app/stop/unstoppable.hpp"
#include "jobs/host_store.hpp"

namespace klock {
namespace {

void warn_of_lost_record(const Run& run) {
  HostStore* const host = run.context().store->facets().host;
  if (host == nullptr || run.request.once || run.plan.claims.front().job->is_invocation) return;
  if (const Status place = run.request.expect ? host->check_place() : host->check_account(); !place)
    run.warn(
        Warning{"warning: klock jobs may miss this run: " + place.error().what, place.error().hint.text});
}

}  // namespace

const std::string& Run::failed_name() const {
  if (outcome.report.acquired) return outcome.report.name;
  return locks ? locks->last_name() : request.name;
}

RunOutcome::Teller Run::teller(const std::string& name) const {
  return [this, name](auto& what, auto& hint) { context().tell(name, what, hint); };
}

bool Run::warn(const std::optional<Warning>& warning) const {
  if (warning) context().tell(request.name, warning->what, warning->hint);
  return warning.has_value();
}

RunOutcome perform_run(const RunRequest& request, const Context& context, SignalReader& signals, Plan& plan,
                       const std::function<Status(Run&)>& steps, bool is_display_only) {
  Run run{request, context.settings, signals, plan, FallbackPolicy(context, is_display_only)};
  const Status ended = steps(run);
  run.command.reset();
  if (run.witness) run.witness->keep(context, BootClock::now() + run.time_for_witness, {});
  if (!ended) run.outcome.failed(ended.error(), run.context().fail(run.failed_name(), ended.error()));
  if (run.fallback.fallback() != Fallback::none)
    run.outcome.report.degraded = run.fallback.is_locked() ? "local" : "run";
  if (run.locks)
    for (HeldLock& lock : run.locks->held()) lock.thread->abandon();
  return std::move(run.outcome);
}

void prepare_run(Run& run) {
  warn_of_lost_record(run);
  if (run.plan.marks && !run.context().store->capabilities().host_only) run.witness.emplace(*run.plan.marks);
  CommandOptions& command = run.plan.command;
  run.plan.output_fd = run.output.fd();
  command.original_mask = run.signals.original_mask();
  command.ignore_chld = run.signals.chld_was_ignored();
  plan_guard(run);
}

void report_work(Run& run, const Work& work) {
  RunOutcome& outcome = run.outcome;
  const auto tell = run.teller(work.end.lock.empty() ? outcome.report.name : work.end.lock);
  if (const auto killed = warn_of_kill(work.end.outlasted)) tell(killed->what, killed->hint);
  if (work.answer)
    outcome.decide_check(work.end, *work.answer, run.settings, tell);
  else
    outcome.decide(work.end, run.settings, run.plan.command.argv[0], tell);
  report_mark(run, work);
  if (work.answer && outcome.report.outcome == Outcome::skipped)
    run.context().explain(run.request.name, "skipped: the check of --unless says that the work is done");
  outcome.report.held_ms =
      std::chrono::floor<Milliseconds>(BootClock::now() - run.locks->lease().acquired_at).count();
  record_work(run, work);
}

}  // namespace klock
