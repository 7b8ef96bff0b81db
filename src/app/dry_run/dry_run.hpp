// SPDX-License-Identifier: MIT
// --dry-run: shows what klock has understood of a line, and what the line would do now. It starts no command,
// and creates nothing in the store or in the file system.
#pragma once

#include "app/requests.hpp"

namespace klock {

// Each prints the report and any error. It returns 0, or the status of a real run if the line could not work
// at all. For the main thread. Precondition: the request has a command.
int dry_run(const RunRequest& request);
int dry_run(const FlockRequest& request);

}  // namespace klock
