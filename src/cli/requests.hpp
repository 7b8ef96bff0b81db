// SPDX-License-Identifier: MIT
// Turns the parsed words of each subcommand into that subcommand's request. All errors are usage errors.
#pragma once

#include "cli/words.hpp"
#include "commands/commands.hpp"

#include <span>
#include <string>

namespace klock {

Result<RunRequest> run_request(const ParsedWords& words);
Result<EachRequest> each_request(const ParsedWords& words);
Result<FlockRequest> flock_request(const ParsedWords& words);
Result<OnceRequest> once_request(const ParsedWords& words);
Result<StatusRequest> status_request(const ParsedWords& words);
Result<ListRequest> list_request(const ParsedWords& words);
Result<WatchRequest> watch_request(const ParsedWords& words);
Result<ForceReleaseRequest> force_release_request(const ParsedWords& words);
Result<AcquireRequest> acquire_request(const ParsedWords& words);
// The request of `klock renew`, `klock check` or `klock release`.
Result<HoldingRequest> holding_request(const ParsedWords& words);
Result<WaitRequest> wait_request(const ParsedWords& words);
Result<LogRequest> log_request(const ParsedWords& words);
Result<JobsRequest> jobs_request(const ParsedWords& words);
Result<PauseRequest> pause_request(const ParsedWords& words);
Result<PauseRequest> resume_request(const ParsedWords& words);
Result<StatsRequest> stats_request(const ParsedWords& words);
Result<DumpRequest> dump_request(const ParsedWords& words);
Result<RestoreRequest> restore_request(const ParsedWords& words);
Result<DoctorRequest> doctor_request(const ParsedWords& words);
Result<std::string> completion_request(const ParsedWords& words);  // returns the text to print

// Guesses which shell will evaluate the output of `klock acquire`, when its command line cannot be parsed:
// fish if `words` contain `--shell fish` or `--shell=fish`, and otherwise a POSIX shell.
Shell guess_shell(std::span<const std::string> words);

}  // namespace klock
