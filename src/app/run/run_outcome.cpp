// SPDX-License-Identifier: MIT
#include "app/run/run_outcome.hpp"

#include "app/locking/lease_advice.hpp"
#include "app/run/start_hint.hpp"
#include "config/values/duration.hpp"
#include "output/escape.hpp"
#include "supervise/signals.hpp"
#include "util/exit_status.hpp"

#include <sys/wait.h>

#include <cerrno>

namespace klock {
namespace {

Outcome outcome_of(ErrorKind kind) {
  switch (kind) {
    case ErrorKind::unreachable:
    case ErrorKind::not_ready:
    case ErrorKind::unsafe:
    case ErrorKind::protocol:
      return Outcome::unavailable;
    case ErrorKind::refused:
      return Outcome::refused;
    case ErrorKind::forced:
      return Outcome::forced;
    default:
      return Outcome::error;
  }
}

}  // namespace

void RunOutcome::settle(Outcome outcome, int status) {
  report.outcome = outcome;
  report.exit_status = status;
}

void RunOutcome::acquired(std::uint64_t fence) {
  report.acquired = true;
  report.fence = fence;
}

void RunOutcome::interrupted(const ExitResult& end) {
  settle(Outcome::interrupted, end.status);
  die_of = end.die_of;
}

void RunOutcome::failed(const Error& error, int status) {
  settle(outcome_of(error.kind), status);
  report.reason = error.what;
}

void RunOutcome::command_ended(int wait_status) {
  if (WIFEXITED(wait_status)) {
    report.command_exit = WEXITSTATUS(wait_status);
    settle(Outcome::completed, WEXITSTATUS(wait_status));
    return;
  }
  const int signal = WTERMSIG(wait_status);
  report.command_signal = signal_name(signal);
  const ExitResult end = interruption(signal);
  settle(Outcome::completed, end.status);
  die_of = end.die_of;
}

// If a forced release, a lost lease, --max-hold or the guard's death overrides the command's own status,
// settles the outcome, prints a message, and returns true. `forced` says that a stop request counts as the
// cause of the end.
bool RunOutcome::decide_loss(const CommandOutcome& end, bool forced, const Settings& settings,
                             const std::string& who, const Teller& tell) {
  const auto settle_as = [&](Outcome outcome, int status, const std::string& reason, const std::string& what,
                             const std::string& hint) {
    settle(outcome, status);
    report.reason = reason;
    if (!reason.empty() && !end.lock.empty() && end.lock != report.name)
      report.reason = end.lock + ": " + reason;
    die_of = 0;
    tell(what, hint);
    return true;
  };
  const bool ran = end.wait_status.has_value();
  const std::string stopped = who + (end.stop_refused ? " could not be stopped" : " was stopped");
  const std::string since = end.stop_refused ? ", but has ended by now" : "";
  const std::string stop_text = !ran                             ? "; " + who + " was not started"
                                : end.stopped != StopCause::none ? "; " + stopped + since
                                                                 : "";
  if (forced && end.stop_request->is_replacement()) {
    const std::string by = escape_text(end.stop_request->reason);
    return settle_as(Outcome::forced, k_exit_lost, by, by + stop_text, {});
  }
  if (forced)
    return settle_as(Outcome::forced, k_exit_lost, describe_stop_request(*end.stop_request),
                     describe_release(*end.stop_request) + stop_text, {});
  if (!end.lost.empty()) {
    std::string hint = ran ? "somebody else may have run since; check what " + who + " did" : "";
    if (end.expired) hint += (ran ? "; " : "") + advise_longer_lease(settings, end.has_joined);
    return settle_as(Outcome::lost, k_exit_lost, end.lost, "the lease was lost: " + end.lost + stop_text,
                     hint);
  }
  if (lost_at_release_)
    return settle_as(Outcome::lost, k_exit_lost, "not ours at the release",
                     "the lease was lost: the lock was not ours any more when klock came to release it",
                     "somebody else may have run meanwhile; check what " + who + " did");
  if (end.stopped == StopCause::max_hold)
    return settle_as(Outcome::max_hold, k_exit_max_hold, {},
                     stopped + " after " + format_duration(settings.max_hold.value) + " (--max-hold)" + since,
                     {});
  if (end.stopped == StopCause::guard_gone)
    return settle_as(Outcome::error, k_exit_system, "the guard process died",
                     "the guard process died" + stop_text, "find out what killed it");
  return false;
}

void RunOutcome::not_run(const std::string& why, int status, const std::string& hint, const Teller& tell) {
  settle(Outcome::error, status);
  report.reason = why;
  tell(why, hint);
}

void RunOutcome::cannot_run(const std::string& program, int error, const std::string& hint,
                            const Teller& tell) {
  not_run(describe_failed_start(program, error), error == ENOENT ? k_exit_not_found : k_exit_cannot_execute,
          hint, tell);
}

void RunOutcome::decide(const CommandOutcome& end, const Settings& settings, const std::string& program,
                        const Teller& tell) {
  if (end.exec_error) {
    std::string hint = failed_exec_hint(program, *end.exec_error);
    if (free_) hint += std::string(hint.empty() ? "" : "; ") + "the lock is released";
    return cannot_run(program, *end.exec_error, hint, tell);
  }
  if (end.wait_status) command_ended(*end.wait_status);
  // Status 127 may come from a script with CRLF line endings: with "#!/usr/bin/env bash" the exec succeeds,
  // and it is env that fails.
  if (report.command_exit == k_exit_not_found)
    if (const std::string hint = line_ending_hint(program); !hint.empty())
      tell(program + " ended with status 127", hint);
  // A `klock release` does not count as forced if the command was not stopped and the lease was not lost.
  const bool forced = end.stop_request &&
                      (!end.stop_request->released || !end.lost.empty() || end.stopped != StopCause::none);
  decide_loss(end, forced, settings, "the command", tell);
}

void RunOutcome::decide_check(const CommandOutcome& end, Answer answer, const Settings& settings,
                              const Teller& tell) {
  const std::string check = "the check of --unless";
  const std::string hint =
      free_ ? "the command was not run, the lock is released" : "the command was not run";
  if (end.exec_error) return cannot_run(check, *end.exec_error, hint, tell);
  if (decide_loss(end, end.stop_request.has_value(), settings, check, tell)) return;
  if (end.asked_to_end != 0) return interrupted(interruption(end.asked_to_end));
  if (answer == Answer::work_is_done) return settle(Outcome::skipped, settings.skip_exit_code.value);
  const int status = end.wait_status.value_or(0);
  if (WIFSIGNALED(status)) {
    const int signal = WTERMSIG(status);
    return not_run(check + " died of " + signal_name(signal), k_exit_signal + signal, hint, tell);
  }
  const int code = WEXITSTATUS(status);
  not_run(check + " can't be run, status " + std::to_string(code), code, hint, tell);
}

Answer answer_of(const CommandOutcome& check) {
  const bool undisturbed = check.stopped == StopCause::none && check.lost.empty() && !check.stop_request &&
                           check.asked_to_end == 0;
  if (!undisturbed || !check.wait_status || !WIFEXITED(*check.wait_status)) return Answer::none;
  switch (WEXITSTATUS(*check.wait_status)) {
    case 0:
      return Answer::work_is_done;
    case k_exit_cannot_execute:
    case k_exit_not_found:
      return Answer::none;
    default:
      return Answer::not_done;
  }
}

}  // namespace klock
