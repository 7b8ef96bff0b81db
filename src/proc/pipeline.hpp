// SPDX-License-Identifier: MIT
// Finds the other commands of the shell pipelines that this process is part of, and those that follow them.
#pragma once

#include "proc/process_facts.hpp"

#include <vector>

namespace klock {

// The commands that feed this process or one of its callers through pipes, or that are fed by them, each with
// its descendants. Leaves out what /proc hides. Reads the children of each calling shell, but only if there
// is such a pipe.
std::vector<ProcessFacts> pipeline_partners();

// Whether the shell has ended, or has started a command after the pipeline of its `child`, and so does not
// wait for that child now. Unlike ignored signals, this shows a background job behind any wrapper. Gives a
// busy shell up to 500 ms to come to rest. False if /proc does not tell.
bool has_gone_on(const ProcessFacts& shell, const ProcessFacts& child);

}  // namespace klock
