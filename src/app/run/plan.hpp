// SPDX-License-Identifier: MIT
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"
#include "config/settings.hpp"
#include "lease/claim.hpp"
#include "supervise/job.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// What a run is going to do, settled before anything is touched.
struct Plan {
  // A program that was not found or is not executable.
  struct Missing {
    std::string program;
    int error;  // errno
  };

  std::vector<Claim> claims;       // NAME's first, then those of --also
  JobOptions job;                  // without what only the process itself knows: signals, on_main_gone
  std::optional<Missing> missing;  // then nothing is to be acquired
};

// Errors: usage and config; system (no random numbers).
Result<Plan> make_plan(const RunRequest& request, const Context& context);

// Its argv; for -c that of the shell.
std::vector<std::string> command_of(const RunRequest& request);

}  // namespace klock
