// SPDX-License-Identifier: MIT
// What a run says and does about a command that resists its stop: it runs as another user, or needs SIGKILL.
#pragma once

#include "lease/renewer.hpp"
#include "proc/process_facts.hpp"
#include "supervise/guarded_command.hpp"

#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace klock {

struct Warning {
  std::string what;
  std::string hint;
};

// Returns "process PID (NAME)", or only the pid if /proc hides the name.
std::string name_process(pid_t pid);
// Says that `processes` go on without the lock, and names the first few. The list must not be empty, and may
// have duplicates.
std::string describe_survivors(const std::vector<ProcessFacts>& processes);

// For use before the start. Returns a warning if `program` is set-user-ID to a user whom klock may not
// signal. With a `shell_command`, its first word is checked instead.
std::optional<Warning> warn_of_program(const std::string& program,
                                       const std::optional<std::string>& shell_command);
// The warning for a running process of the command that klock may not signal.
Warning warn_of_process(pid_t pid);
Warning warn_of_denied_signal(const SignalDenied& refusal);
// Says that SIGKILL has cut short the clean-up after the signal `outlasted`; nullopt if that is 0.
std::optional<Warning> warn_of_kill(int outlasted);

// Renews the leases while this object lives. The guard uses it if the klock process is dead and the command
// still runs.
class GuardRenewal {
 public:
  // Starts renewing the hold of `claim`, whose last confirmed deadline is `deadline`. Does not block. Errors:
  // system.
  Status keep(LockStore& store, Claim claim, Instant deadline);

 private:
  std::vector<std::unique_ptr<Hold>> holds_;
  std::vector<std::unique_ptr<Renewer>> renewers_;  // declared last, so that they end before their holds
};

}  // namespace klock
