// SPDX-License-Identifier: MIT
// What a run says after its command, so that status 0 means that the mark of --once is stored.
#include "app/marks/late_mark.hpp"
#include "app/run/run.hpp"
#include "app/run/shell_command.hpp"
#include "config/values/duration.hpp"
#include "util/exit_status.hpp"
#include "util/text/shell_word.hpp"

#include <sys/wait.h>

namespace klock {
namespace {

std::string marking_command(const Run& run) {
  const Setting<Duration>& keep = run.settings.once_ttl;
  const std::string options =
      "--once " + shell_word(*run.request.once) +
      (keep.origin == Origin::flag ? " --once-ttl " + format_duration(keep.value) : "");
  return run.context().command("run",
                               options + " " + lock_arguments(run.request.name, run.request.key) + " true");
}

}  // namespace

std::string broken_pipe_hint(const std::optional<std::string>& shell_command, const CommandOutcome& end) {
  if (end.wait_status != W_EXITCODE(k_exit_signal + SIGPIPE, 0) ||
      !needs_pipefail(shell_command.value_or("")))
    return {};
  return "the string of -c runs with pipefail, so a writer fails if its reader ends early, as head does; to "
         "allow that, begin with 'set +o pipefail;'";
}

void report_mark(Run& run, const Work& work) {
  RunOutcome& outcome = run.outcome;
  if (!run.request.once || outcome.report.outcome != Outcome::completed || !outcome.report.command_exit)
    return;
  const std::string& name = run.request.name;
  if (const int signal = work.end.passed_on; signal != 0) {
    outcome.settle(Outcome::interrupted, k_exit_signal + signal);
    run.context().tell(name,
                       "the command has exited with " + std::to_string(*outcome.report.command_exit) +
                           " after SIG" + signal_name(signal) + ", so no mark is set",
                       "if its work is complete, set the mark with: " + marking_command(run));
  } else if (const std::string hint = broken_pipe_hint(run.request.shell_command, work.end); !hint.empty()) {
    run.context().tell(name, "the command has exited with 141, so no mark is set", hint);
  } else if (work.failure || work.missing_mark) {
    const Error error = work.failure ? *work.failure : missing_mark(*work.missing_mark, marking_command(run));
    outcome.failed(error, run.context().fail(name, error));
  }
}

}  // namespace klock
