// SPDX-License-Identifier: MIT
// `klock run`: takes the locks, runs the command under them, and releases them. app/run/run.hpp has the
// steps.
#include "app/dry_run/dry_run.hpp"
#include "app/gate/admission.hpp"
#include "app/locking/ignore_pause.hpp"
#include "commands/commands.hpp"
#include "journal/outcome_file.hpp"

namespace klock {
namespace {

// A killed klock writes no outcome, and that of an earlier run must not pass for ours. The guard acts before
// it releases, so it cannot hit the outcome of the next holder.
void clear_outcome_if_killed(Run& run) {
  const std::string& path = run.settings.outcome_file.value;
  if (path.empty()) return;
  auto& on_klock_gone = run.plan.command.on_klock_gone;
  on_klock_gone = [earlier = EarlierOutcome(path), release = on_klock_gone](bool started, Instant deadline) {
    earlier.clear(k_report_start);
    release(started, deadline);
  };
}

// Runs the five steps. If a step returns false, the run is over, and its outcome has
// the reason.
Status run_steps(Run& run, Gate& gate) {
  // Plan: everything that can fail without the store fails before anything is held.
  if (!admit_line(run, gate)) return {};
  clear_outcome_if_killed(run);

  // Acquire: all locks or none. The guard is forked while the store answers.
  if (!acquire_through_gate(run, gate)) return {};
  if (run.request.once && run.settings.sync.value) run.flush.emplace(run.request.output);

  // Supervise: the guard starts the command, and stops it before a lease can run out (except with --on-lost
  // warn). This process renews the leases and passes signals on. The step returns only when everything that
  // had to stop has stopped.
  KLOCK_TRY(work, supervise_work(run));

  // Release: only now, so that the next holder never meets our command. With --once, the disks are
  // flushed first, and the release sets the mark.
  release_locks(run, work);

  // Report: the command's own status stands only if it had its locks all the time.
  report_work(run, work);
  return {};
}

int conclude(const RunOutcome& outcome, const Messenger& say, const std::string& outcome_file) {
  if (!outcome_file.empty())
    if (const auto written = write_outcome(outcome_file, report_json(outcome.report)); !written)
      say.tell(about(outcome.report.name, written.error(), {}));
  if (outcome.die_of != 0) die_of(outcome.die_of);
  return outcome.report.exit_status;
}

// Without valid settings only the command line can name an outcome file.
int conclude_without_settings(const RunRequest& request, const Error& error) {
  RunOutcome outcome(request.name);
  outcome.failed(error, report_failure(request.flags, request.name, error));
  const auto file = request.flags.find("outcome-file");
  return conclude(outcome, Messenger(0), file == request.flags.end() ? "" : file->second.value);
}

}  // namespace

int run(const RunRequest& request) {
  if (request.dry_run) return dry_run(request);
  auto signals = SignalReader::open();
  if (!signals) return report_failure(request.flags, request.name, signals.error());
  auto context = open_context(request.flags, "run", request.key.has_value());
  if (!context) return conclude_without_settings(request, context.error());
  apply_ignore_pause(request, *context);
  Gate gate(request, *context);
  const RunOutcome outcome = perform_run(request, *context, *signals, gate.start().plan,
                                         [&](Run& run) { return run_steps(run, gate); });
  return conclude(outcome, context->say, context->settings.outcome_file.value);
}

}  // namespace klock
