// SPDX-License-Identifier: MIT
// The last line of the text that `klock acquire` prints: a test that the owner of the hold still runs.
#pragma once

#include "output/shell_quote.hpp"

#include <sys/types.h>

#include <string>

namespace klock {

// Any process may catch the text, hand it on and end, and the hold ends with it. So the shell that evaluates
// the text has to test the process `owner`. Returns a command that fails with status 64 and a message about
// the lock `name` if that process has ended. The command succeeds on another host or in another container,
// where the pid means nothing; it warns there if `owner` has not caught the text. Returns "" if our output is
// the terminal of an interactive `owner`.
std::string owner_check(pid_t owner, const std::string& name, Shell shell);

}  // namespace klock
