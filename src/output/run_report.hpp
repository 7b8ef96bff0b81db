// SPDX-License-Identifier: MIT
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace klock {

// What a run reports in --outcome-file.
struct RunReport {
  std::string name;
  bool acquired = false;
  // completed, busy, skipped, lost, forced, max_hold, unavailable, refused, interrupted, error
  std::string outcome = "error";
  int exit_status = 0;
  std::optional<int> command_exit;
  std::string command_signal;  // "TERM"
  std::int64_t waited_ms = 0;
  std::int64_t held_ms = 0;
  std::uint64_t fence = 0;
  std::string degraded;  // the store was out of reach: "local", under this host's lock; "run", without a lock
  std::string reason;
};

// One line with name, acquired, outcome, exit_status, command, waited_ms, held_ms, fence, degraded, reason.
// The command is {"exit": N}, {"signal": "TERM"} or null.
std::string report_json(const RunReport& report);

}  // namespace klock
