// SPDX-License-Identifier: MIT
// Records a start that a check has failed as a failure of its job, so that `klock jobs` shows it.
#pragma once

#include "app/gate/gate.hpp"

namespace klock {

// Whatever Check::recorded says, nothing is recorded for:
//
//   - a dry run, a preview or a clear, which are no starts of the job;
//   - a refused login, as a second try could only get the user locked out;
//   - another user's job;
//   - a job whose pause has not moved to the server, since a record there would let it start.
//
// Nor is a refusal (is_refusal()) if somebody has seen it on a terminal, if the work of --once is done, or if
// the line is nested in a run of the same job. Any other error counts only with Recorded::always.
//
// Also renews the memo of the work, whether it records or not.
//
// Best effort, and silent for a refusal. Makes a few requests over a connection of its own, each of a second
// at most, and ends at the first that gets no answer.
void record_refusal(const Start& start, const Check& check, const Error& error);

}  // namespace klock
