// SPDX-License-Identifier: MIT
#pragma once

#include "lease/renewer.hpp"
#include "supervise/job.hpp"

#include <memory>
#include <optional>
#include <string>
#include <vector>

// What a run says and does about a command that klock may not stop, because it runs as another user.
namespace klock {

struct Warning {
  std::string what;
  std::string hint;
};

// Before the start: if the command is a set-user-ID program, or the first word of its `shell_command`.
std::optional<Warning> warn_of_program(const std::string& program,
                                       const std::optional<std::string>& shell_command);
// Once such a process has been seen.
Warning warn_of_process(pid_t pid);
Warning warn_of_denied_signal(const SignalDenied& refusal);

// In the guard, once klock is dead and the command is not: renews the leases while this object lives.
class GuardsRenewal {
 public:
  // `deadline`: the last confirmed one. Does not block. Errors: system.
  Status keep(LockStore& store, Claim claim, Instant deadline);

 private:
  std::vector<std::unique_ptr<Hold>> holds_;
  std::vector<std::unique_ptr<Renewer>> renewers_;  // end before their holds
};

}  // namespace klock
