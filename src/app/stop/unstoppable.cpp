// SPDX-License-Identifier: MIT
#include "app/stop/unstoppable.hpp"

#include "app/stop/process_names.hpp"
#include "supervise/program.hpp"
#include "supervise/signal_permission.hpp"
#include "supervise/signals.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

constexpr char k_may_overlap[] = ": if the lock is lost it may keep running beside the next holder";

std::string how_to_reach() {
  return geteuid() == 0 ? "give klock the capability CAP_KILL"
                        : "start klock as that user: sudo klock run ...";
}

// Returns the path of the program that the shell command `text` begins with, or "" if its first word is no
// program.
std::string first_program_of(const std::string& text) {
  const std::size_t begin = std::min(text.find_first_not_of(" \t\n"), text.size());
  const auto found = find_program(text.substr(begin, text.find_first_of(" \t\n;&|", begin) - begin));
  return std::holds_alternative<std::string>(found) ? std::get<std::string>(found) : "";
}

}  // namespace

std::optional<Warning> warn_of_program(const std::string& program,
                                       const std::optional<std::string>& shell_command) {
  if (may_signal_all()) return std::nullopt;
  const std::string path = shell_command ? first_program_of(*shell_command) : program;
  if (!runs_as_other_user(path)) return std::nullopt;
  return Warning{path + " is set-user-ID, and klock cannot stop what runs as another user" + k_may_overlap,
                 how_to_reach()};
}

Warning warn_of_process(pid_t pid) {
  return {
      "klock cannot stop the command's " + name_process(pid) + ", which runs as another user" + k_may_overlap,
      how_to_reach()};
}

Warning warn_of_denied_signal(const SignalDenied& refusal) {
  const std::string what = "SIG" + signal_name(refusal.signal) + " to " + name_process(refusal.pid) +
                           " was refused (not permitted), as it runs as another user";
  const std::string by_hand = "sudo kill -" + signal_name(refusal.signal) + " " + std::to_string(refusal.pid);
  if (refusal.of == SignalDenied::Of::forwarding) return {what, "send it yourself: " + by_hand};
  return {"cannot stop the command: " + what,
          "klock waits until it ends; end it with '" + by_hand + "', and next time " + how_to_reach()};
}

std::optional<Warning> warn_of_kill(int outlasted) {
  if (outlasted == 0) return std::nullopt;
  return Warning{
      "the job had not ended in time after SIG" + signal_name(outlasted) + ", so klock has sent SIGKILL",
      "give it more time with -k"};
}

}  // namespace klock
