// SPDX-License-Identifier: MIT
// Formats the findings of `klock doctor`, as text or as JSON.
#pragma once

#include "lease/diagnosis.hpp"

#include <string>
#include <vector>

namespace klock {

// One line for each finding, in aligned columns. Text that may come from a server is escaped.
std::string findings_text(const std::vector<Finding>& findings);

// The documented JSON array of `klock doctor --json` (see klock-json(5)), ending in a newline. Invalid
// UTF-8 is replaced.
std::string findings_json(const std::vector<Finding>& findings);

}  // namespace klock
