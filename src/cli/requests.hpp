// SPDX-License-Identifier: MIT
#pragma once

#include "cli/words.hpp"
#include "commands/commands.hpp"

#include <span>
#include <string>

namespace klock {

// These turn the words of a subcommand into its request. Errors: usage.
Result<RunRequest> run_request(const ParsedWords& words);
Result<FlockRequest> flock_request(const ParsedWords& words);
Result<OnceRequest> once_request(const ParsedWords& words);
Result<StatusRequest> status_request(const ParsedWords& words);
Result<ListRequest> list_request(const ParsedWords& words);
Result<WatchRequest> watch_request(const ParsedWords& words);
Result<ForceReleaseRequest> force_release_request(const ParsedWords& words);
Result<AcquireRequest> acquire_request(const ParsedWords& words);
// For renew, check or release.
Result<HoldingRequest> holding_request(const ParsedWords& words);
Result<WaitRequest> wait_request(const ParsedWords& words);
Result<LogRequest> log_request(const ParsedWords& words);
Result<StatsRequest> stats_request(const ParsedWords& words);
Result<DoctorRequest> doctor_request(const ParsedWords& words);
Result<std::string> completion_request(const ParsedWords& words);  // what to print

// For a command line of `acquire` that is not understood: the shell that will evaluate the answer.
Shell guess_shell(std::span<const std::string> words);

}  // namespace klock
