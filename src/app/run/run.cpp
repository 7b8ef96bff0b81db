// SPDX-License-Identifier: MIT
#include "app/run/run.hpp"

#include "app/locking/release_rounds.hpp"
#include "app/run/start_hint.hpp"
#include "app/run/survivors.hpp"
#include "holder/hold_label.hpp"
#include "jobs/host_store.hpp"
#include "proc/procfs.hpp"
#include "util/text/join.hpp"

namespace klock {
namespace {

constexpr Duration k_guard_release = std::chrono::seconds(10);

// The guard was forked before the item of --one-of was known.
const std::vector<Claim>& claims_in_guard(Run& run) {
  if (run.plan.pool) run.plan.claims.front().lock = run.plan.pool->asked();
  return run.plan.claims;
}

// Runs in the guard if the klock process is dead and the command cannot be stopped: keeps the leases alive.
void renew_in_guard(Run& run, const SignalDenied& denied, Instant deadline) {
  run.guard_renewal.emplace();
  for (const Claim& claim : claims_in_guard(run))
    if (const auto kept = run.guard_renewal->keep(*run.context().store, claim, deadline); !kept)
      run.context().tell(claim.lock.as_typed(), kept.error().what, "the lock ends with its lease");
  run.warn(warn_of_denied_signal(denied));
}

void warn_of_lost_record(const Run& run) {
  HostStore* const host = run.context().store->facets().host;
  if (host == nullptr || run.request.once || run.plan.claims.front().job->is_call) return;
  if (const Status place = run.request.expect ? host->check_place() : host->check_account(); !place)
    run.warn(
        Warning{"warning: klock jobs may miss this run: " + place.error().what, place.error().hint.text});
}

// Reports why the command cannot start, if that is so.
bool prepare_start(Run& run) {
  if (const auto& missing = run.plan.missing) {
    std::vector<std::string> hints{mistaken_name_hint(run.request.name),
                                   missing_program_hint(missing->program), "nothing was acquired"};
    std::erase(hints, "");
    run.outcome.cannot_run(missing->program, missing->error, join(hints, "; "), run.teller(run.request.name));
    return false;
  }
  if (!run.request.output) return true;
  auto output = OutputFile::open(*run.request.output);
  if (!output) {
    run.outcome.failed(output.error(), run.context().fail(run.request.name, output.error()));
    return false;
  }
  run.output = *std::move(output);
  return true;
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

RunOutcome perform_run(const RunRequest& request, const Context& context, SignalReader& signals,
                       const std::function<Status(Run&)>& steps, bool is_display_only) {
  Run run{request, context.settings, signals, FallbackPolicy(context, is_display_only)};
  const Status ended = steps(run);
  run.command.reset();
  if (!ended) run.outcome.failed(ended.error(), run.context().fail(run.failed_name(), ended.error()));
  if (run.fallback.fallback() != Fallback::none)
    run.outcome.report.degraded = run.fallback.is_locked() ? "local" : "run";
  if (run.locks)
    for (HeldLock& lock : run.locks->held()) lock.thread->abandon();
  return std::move(run.outcome);
}

Result<bool> plan_run(Run& run, const std::function<void(Plan&)>& adjust) {
  KLOCK_TRY(plan, make_plan(run.request, run.context()));
  run.plan = std::move(plan);
  if (adjust) adjust(run.plan);
  warn_of_lost_record(run);
  if (!prepare_start(run)) {
    record_failed_start(run);
    return false;
  }
  CommandOptions& command = run.plan.command;
  run.plan.output_fd = run.output.fd();
  command.original_mask = run.signals.original_mask();
  command.ignore_chld = run.signals.chld_was_ignored();
  command.make_label = [&run] { return label_hold(id_for_guard(run.plan.claims.front().token.id())); };
  command.on_klock_gone = [&run](bool started, Instant) { release_in_guard(run, started); };
  command.on_outlived = [&run](auto& denied, Instant deadline) { renew_in_guard(run, denied, deadline); };
  command.on_missed = [&run] {
    if (const auto warning = warn_of_missed(run.plan, {}); run.warn(warning))
      run.guard_reason += "; " + warning->what;
  };
  return true;
}

// The guard attaches to the holds anew, because replies on the inherited connections were meant for the klock
// process.
void release_in_guard(Run& run, bool started) {
  run.guard_renewal.reset();
  std::vector<std::unique_ptr<Hold>> attached;
  std::vector<Hold*> holds;
  for (const Claim& claim : claims_in_guard(run)) {
    holds.push_back(attached.emplace_back(run.context().store->attach(claim)).get());
    static_cast<void>(holds.back()->set_command_started(started));
  }
  const Fd signals = open_ending_signals();
  release_unused(holds, BootClock::now() + k_guard_release, run.guard_reason,
                 {Interrupt{signals.get()}, run.context().deadline()});
  record_in_guard(run, started);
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
