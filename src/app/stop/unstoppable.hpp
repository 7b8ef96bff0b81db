// SPDX-License-Identifier: MIT
// What a run says about a command that resists its stop: it runs as another user, or needs SIGKILL.
#pragma once

#include "app/warning.hpp"
#include "supervise/guarded_command.hpp"

#include <optional>
#include <string>

namespace klock {

// For use before the start. Returns a warning if `program` is set-user-ID to a user whom klock may not
// signal. With a `shell_command`, its first word is checked instead.
std::optional<Warning> warn_of_program(const std::string& program,
                                       const std::optional<std::string>& shell_command);
// The warning for a running process of the command that klock may not signal.
Warning warn_of_process(pid_t pid);
Warning warn_of_denied_signal(const SignalDenied& refusal);
// Says that SIGKILL has cut short the clean-up after the signal `outlasted`; nullopt if that is 0.
std::optional<Warning> warn_of_kill(int outlasted);

}  // namespace klock
