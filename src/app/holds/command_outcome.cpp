// SPDX-License-Identifier: MIT
#include "app/holds/command_outcome.hpp"

#include "output/message.hpp"
#include "supervise/signals.hpp"

#include <sys/wait.h>

#include <cstring>
#include <tuple>

namespace klock {

void CommandOutcome::record_stop_request(const std::string& name, StopRequest request) {
  if (has_stop_request_or_loss()) return;
  stop_request = std::move(request);
  lock = name;
}

void CommandOutcome::record_loss(const std::string& name, const Lease& lease, const Lost& loss) {
  if (has_stop_request_or_loss()) return;
  lost = describe_loss(loss);
  lock = name;
  stop_request = loss.removed;
  expired = loss.expired;
  has_joined = lease.joined;
}

void CommandOutcome::take_trouble(const CommandOutcome& other) {
  std::tie(lost, lock, stop_request, expired, has_joined) =
      std::tie(other.lost, other.lock, other.stop_request, other.expired, other.has_joined);
}

bool CommandOutcome::record_end(const CommandEvent& event) {
  if (const auto* failed = std::get_if<CommandNotStarted>(&event)) exec_error = failed->error;
  if (const auto* ended = std::get_if<CommandEnded>(&event)) {
    wait_status = ended->wait_status;
    stopped = ended->stopped;
    leftover = ended->leftover;
    if (ended->passed_on != 0) passed_on = ended->passed_on;
    outlasted = ended->outlasted;
  }
  return !std::holds_alternative<CommandStarted>(event);
}

std::string describe_loss(const Lost& loss) {
  return loss.why + (loss.now ? " (" + describe_holder(*loss.now) + ")" : "");
}

std::string describe_end(const CommandOutcome& end) {
  if (end.stop_request && end.stop_request->released) return "klock release";
  if (!end.lost.empty()) return end.lost;
  if (end.exec_error)
    return std::string("the command could not be started: ") + std::strerror(*end.exec_error);
  if (end.stopped == StopCause::max_hold) return "max-hold";
  if (end.stopped == StopCause::guard_gone) return "the guard process died";
  const int status = end.wait_status.value_or(0);
  if (WIFSIGNALED(status)) return "signal " + signal_name(WTERMSIG(status));
  return "exit " + std::to_string(WEXITSTATUS(status));
}

RunResult result_of(const CommandOutcome& end) {
  if (!end.wait_status) return RunResult::none;
  const bool undisturbed =
      end.stopped == StopCause::none && end.lost.empty() && (!end.stop_request || end.stop_request->released);
  return end.wait_status == 0 && undisturbed ? RunResult::succeeded : RunResult::failed;
}

}  // namespace klock
