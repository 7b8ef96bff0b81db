// SPDX-License-Identifier: MIT
// Formats the findings of `klock doctor`, as text or as JSON.
#pragma once

#include "lease/diagnosis.hpp"

#include <string>
#include <vector>

namespace klock {

// One line for each finding, in aligned columns. Text that may come from a server is escaped. Unless
// `width` is 0, the lines are wrapped to it, and a remedy has lines of its own, which end only after a
// semicolon.
std::string findings_text(const std::vector<Finding>& findings, std::size_t width = 0);

// The documented JSON array of `klock doctor --json` (see klock-json(5)), ending in a newline. Invalid
// UTF-8 is replaced.
std::string findings_json(const std::vector<Finding>& findings);

}  // namespace klock
