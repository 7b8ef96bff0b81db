// SPDX-License-Identifier: MIT
#pragma once

#include "proc/process_facts.hpp"

#include <vector>

namespace klock {

// Where our standard output arrives.
struct OutputReader {
  const ProcessFacts* ancestor = nullptr;  // the outermost one that reads it; nullptr: none, as far as we see
  bool is_piped = false;                   // somebody reads it from a pipe, ancestor or not
};

// Follows it through pipelines and wrappers. `line`: ancestor_processes(); the result points into it. Blocks
// while a shell is still building the pipeline, for 5 s at most.
OutputReader find_output_reader(const std::vector<ProcessFacts>& line);

// Whether its standard output is the same pipe or file as ours.
bool shares_our_output(const ProcessFacts& process);

}  // namespace klock
