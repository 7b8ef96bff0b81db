// SPDX-License-Identifier: MIT
// The subcommands. Each has a file of its name in this folder. Each function
// does the whole job, reports failures on stderr and returns the exit status (util/exit_status.hpp).
// Preconditions: the process has one thread, and has not opened any descriptors itself.
#pragma once

#include "app/requests.hpp"

namespace klock {

int acquire(const AcquireRequest& request);
int check(const HoldingRequest& request);
int doctor(const DoctorRequest& request);
int dump(const DumpRequest& request);
int each(const EachRequest& request);
int flock_command(const FlockRequest& request);
int force_release(const ForceReleaseRequest& request);
int jobs(const JobsRequest& request);
int list(const ListRequest& request);
int log(const LogRequest& request);
int once(const OnceRequest& request);
int pause_job(const PauseRequest& request);
int release(const HoldingRequest& request);
int renew(const HoldingRequest& request);
int restore(const RestoreRequest& request);
int resume_job(const PauseRequest& request);
int run(const RunRequest& request);
int stats(const StatsRequest& request);
int status(const StatusRequest& request);
int wait_until_free(const WaitRequest& request);
int watch(const WatchRequest& request);

}  // namespace klock
