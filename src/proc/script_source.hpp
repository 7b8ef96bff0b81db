// SPDX-License-Identifier: MIT
// Reads the commands that a shell runs.
#pragma once

#include "proc/process_facts.hpp"

#include <string>
#include <vector>

namespace klock {

// Where a shell has its commands from. The source can still be read after the shell has ended.
class ScriptSource {
 public:
  ScriptSource() = default;
  // Reads only /proc. The source is empty if the process is not a living shell.
  explicit ScriptSource(const ProcessFacts& shell);
  // Guesses the source of a command that we have started. `program` is the path of argv[0].
  ScriptSource(const std::string& program, const std::vector<std::string>& argv);

  // The text of -c, or else of the script if that is a short regular file; otherwise "". Blocks if the script
  // is on a file system that hangs.
  std::string read() const;
  // Likewise, but a line such as `. ./lib.sh` or `source "$dir/lib.sh"` is replaced by that file, if the file
  // is found from the script's directory.
  std::string read_with_libraries() const;

 private:
  std::string text_;
  std::string path_;
};

// The part of each line of `text` that begins with `trap`, up to the next such word.
std::vector<std::string> traps_in(const std::string& text);

// Guesses whether the script `text` has workers that their output does not tell from services: it redirects
// its own output and passes that on to a background job, or it waits for the jobs of a loop in a pipeline.
bool starts_workers_with_logs(const std::string& text);

// Guesses whether the script `text` sets a trap for SIGTERM.
bool traps_term(const std::string& text);
// Guesses whether the script `text` has `exit 0` in a trap for SIGTERM, SIGINT or SIGHUP.
bool traps_signal_with_success(const std::string& text);

}  // namespace klock
