// SPDX-License-Identifier: MIT
// Finds the other commands of the shell pipelines that this process is part of.
#pragma once

#include "proc/process_facts.hpp"

#include <vector>

namespace klock {

// The commands that feed this process or one of its callers through pipes, or that are fed by them, each with
// its descendants. Leaves out what /proc hides. Reads the children of each calling shell, but only if there
// is such a pipe.
std::vector<ProcessFacts> pipeline_partners();

}  // namespace klock
