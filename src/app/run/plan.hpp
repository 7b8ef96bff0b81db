// SPDX-License-Identifier: MIT
// Works out what a run is going to do (its claims and its job), before any lock is touched.
#pragma once

#include "app/context.hpp"
#include "app/locking/pool.hpp"
#include "app/marks/mark_match.hpp"
#include "app/moves/move_check.hpp"
#include "app/requests.hpp"
#include "config/settings.hpp"
#include "lease/claim.hpp"
#include "proc/process_facts.hpp"
#include "supervise/guarded_command.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace klock {

struct Plan {
  // A program that was not found or is not executable.
  struct Missing {
    std::string program;
    int error;  // errno
  };

  std::vector<Claim> claims;         // the claim for NAME, then those of --also
  std::unique_ptr<Pool> pool;        // with --one-of. Once an item is held, the first claim is for that item
  CommandOptions command;            // prepare_run() adds the signal state and the guard's callbacks
  int output_fd = -1;                // for GuardedCommand::start()
  std::optional<LockName> job_lock;  // has the pause of --job, unless that is the pause of NAME
  std::optional<MarkedWork> marks;   // of --once, or of a batch
  WantedWork work;                   // of --once
  MarkNote note;                     // for its mark
  std::optional<Missing> missing;    // if set, no lock is acquired
  // Set if the command inherits the file of `klock flock`: whether the lock may stay held for this process.
  std::function<bool(const ProcessFacts&)> keeps_lock;
  bool is_invocation = false;  // of `klock each`, so a guard that still lives has another command
};

// Errors: usage and config, for a name or a value that is not valid; system (no random numbers).
Result<Plan> make_plan(const RunRequest& request, const Context& context);

// The parts of make_plan() that say under which job the run of `lock` is recorded, and which lock has the
// pause of that job, if not `lock`. Errors: usage.
JobRef job_of(const RunRequest& request, const LockName& lock, const Settings& settings);
Result<std::optional<LockName>> lock_of_named_job(const JobRef& job, const LockName& lock,
                                                  const Settings& settings);

// The run of `plan` for a MoveCheck.
PlannedWork planned_work(const RunRequest& request, const Context& context, const Plan& plan);

// These two are the parts of make_plan() that concern the command. The second sets CommandOptions::program
// if that is empty, which blocks for as long as the file system does.
Result<CommandOptions> make_command_options(const RunRequest& request, const Settings& settings);
std::optional<Plan::Missing> find_command(CommandOptions& command);

// `argv`, quoted for a shell.
std::string command_line(const std::vector<std::string>& argv);
// Returns the argv of the command. With -c that is the argv of the shell.
std::vector<std::string> command_of(const RunRequest& request);

}  // namespace klock
