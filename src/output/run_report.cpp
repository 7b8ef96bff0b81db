// SPDX-License-Identifier: MIT
#include "output/run_report.hpp"

#include "output/json.hpp"

#include <array>

namespace klock {

std::string report_json(const RunReport& report) {
  constexpr std::array k_outcomes{"completed", "busy",     "overdue",     "skipped", "superseded",  "lost",
                                  "forced",    "max_hold", "unavailable", "refused", "interrupted", "error"};
  static_assert(k_outcomes.size() == static_cast<std::size_t>(Outcome::error) + 1);
  const char* const outcome = k_outcomes.at(static_cast<std::size_t>(report.outcome));
  Json json{{"name", report.name},       {"acquired", report.acquired},
            {"outcome", outcome},        {"exit_status", report.exit_status},
            {"command", nullptr},        {"waited_ms", report.waited_ms},
            {"held_ms", report.held_ms}, {"fence", nullptr},
            {"degraded", nullptr},       {"reason", nullptr}};
  if (report.command_exit) json["command"] = {{"exit", *report.command_exit}};
  if (!report.command_signal.empty()) json["command"] = {{"signal", report.command_signal}};
  if (report.fence != 0) json["fence"] = report.fence;
  if (!report.degraded.empty()) json["degraded"] = report.degraded;
  if (!report.reason.empty()) json["reason"] = report.reason;
  return as_line(json);
}

}  // namespace klock
