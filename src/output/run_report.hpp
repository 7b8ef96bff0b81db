// SPDX-License-Identifier: MIT
// The report that `klock run` writes to --outcome-file.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace klock {

// How a run has ended. report_json() writes these names, and klock-json(5) lists them.
enum class Outcome {
  completed,
  busy,
  overdue,
  skipped,
  superseded,
  lost,
  forced,
  max_hold,
  unavailable,
  refused,
  interrupted,
  error
};

struct RunReport {
  std::string name;
  bool acquired = false;
  Outcome outcome = Outcome::error;
  int exit_status = 0;
  std::optional<int> command_exit;
  std::string command_signal;  // the signal that ended the command, such as "TERM"
  std::int64_t waited_ms = 0;
  std::int64_t held_ms = 0;
  std::uint64_t fence = 0;
  std::string degraded;  // if the store was unreachable: "local" (locked this host only) or "run" (no lock)
  std::string reason;
};

// One line of JSON with the fields name, acquired, outcome, exit_status, command, waited_ms, held_ms, fence,
// degraded and reason. The field command is {"exit": N}, {"signal": "TERM"} or null.
std::string report_json(const RunReport& report);

// The text with which every report_json() begins.
inline constexpr std::string_view k_report_start = R"({"name":)";

}  // namespace klock
