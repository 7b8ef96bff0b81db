// SPDX-License-Identifier: MIT
// How a command has ended, and what has happened to its locks meanwhile. All functions are pure.
#pragma once

#include "lease/renewer.hpp"
#include "supervise/guarded_command.hpp"

namespace klock {

struct CommandOutcome {
  bool has_stop_request_or_loss() const { return stop_request || !lost.empty(); }
  // These two record trouble with the lock `name`, unless a stop request or a loss has been recorded already.
  void record_stop_request(const std::string& name, StopRequest request);
  void record_loss(const std::string& name, const Lease& lease, const Lost& loss);
  // Takes over the stop request or the loss that `other` has recorded.
  void take_trouble(const CommandOutcome& other);
  // Takes over what the last event of a command says. Returns false for any other event.
  bool record_end(const CommandEvent& event);

  std::optional<int> wait_status;           // the command's status; nullopt: it was not started
  std::optional<int> exec_error;            // errno, if the command could not be started
  StopCause stopped = StopCause::none;      // why klock stopped the command
  std::string lost;                         // why the lease was lost; "" if it was not
  bool expired = false;                     // the lease was lost because no renewal came in time
  bool has_joined = false;                  // the lost lease was that of an outer hold
  std::optional<StopRequest> stop_request;  // who ended the hold, or wanted to
  std::string lock;                         // the lock that `lost` or `stop_request` is about
  int asked_to_end = 0;                     // the first INT, TERM, HUP or QUIT; see also asks_batch_to_end()
  bool stop_refused = false;                // a process ran as another user, and had to be waited for
  int passed_on = 0;                        // the last ending signal that has reached the command
  int outlasted = 0;                        // see CommandEnded
  Leftover leftover = Leftover::none;
  std::string survivor;  // the warning about a process that a stop has missed, for the log
};

// Why the hold was lost, and who has the lock now.
std::string describe_loss(const Lost& loss);

// What ended the command, for the log: "exit 3", "signal TERM", "max-hold", why the lease was lost, ...
std::string describe_end(const CommandOutcome& end);

// What the statistics count for a command that ended like this.
RunResult result_of(const CommandOutcome& end);

}  // namespace klock
