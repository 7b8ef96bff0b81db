// SPDX-License-Identifier: MIT
// Asks the store about the locks of a run, and tells what the run would do. Takes no lock, and logs nothing.
#pragma once

#include "app/gate/gate.hpp"
#include "output/dry_run_report.hpp"

namespace klock {

// The locks of `plan`: the items of its pool, or NAME and those of --also.
std::vector<LockName> planned_locks(const Plan& plan);

// Passes the stages after Stage::line, and follows --if-unavailable. Notes the states of the locks and the
// mark of --once in `report`, whose locks must be planned_locks(). With `has_file`, a caller has locked the
// file of `klock flock` for us, so this host's holders and the queue are not in the way. Blocks for
// --store-timeout for each request. Errors: those that would end the run.
Result<Forecast> forecast_in_store(Gate& gate, DryRunReport& report, bool has_file = false);

}  // namespace klock
