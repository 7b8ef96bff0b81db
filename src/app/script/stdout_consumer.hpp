// SPDX-License-Identifier: MIT
// Finds the process that reads our standard output, through pipelines and wrappers such as sudo.
#pragma once

#include "proc/process_facts.hpp"

#include <vector>

namespace klock {

// Where our standard output arrives.
struct OutputReader {
  const ProcessFacts* ancestor = nullptr;  // the outermost ancestor reading our output; nullptr: none seen
  bool is_piped = false;                   // our output goes into a pipe that some process has open
};

// `ancestors` is the result of ancestor_processes(), and the returned pointer points into it. Blocks while a
// shell is still building the pipeline, for 5 s at most.
OutputReader find_output_reader(const std::vector<ProcessFacts>& ancestors);

// Whether the standard output of `process` is the same pipe or file as ours.
bool shares_our_output(const ProcessFacts& process);

}  // namespace klock
