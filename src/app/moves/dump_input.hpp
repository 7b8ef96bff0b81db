// SPDX-License-Identifier: MIT
// The input of `klock restore`, which is read twice: first to check all of it, and then to store it.
#pragma once

#include "util/fd.hpp"
#include "util/result.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace klock {

// A regular file is simply read again. Of any other input, the first reading leaves a copy in an unnamed file
// in $TMPDIR or /tmp, and in memory as far as such a file cannot be made or written.
class DumpInput {
 public:
  // nullopt means standard input. Blocks until a FIFO has a writer. Errors: no_file; usage for a terminal.
  static Result<DumpInput> open(const std::optional<std::string>& path);

  // Calls `on_line` for each line, without its newline; also for a last line that has none. An overlong line
  // comes in parts. Blocks for as long as the input does. Precondition: no earlier call has failed. Errors:
  // bad_input, and those of `on_line`.
  using OnText = std::function<Status(std::string_view)>;
  Status read_lines(const OnText& on_line);

 private:
  explicit DumpInput(Fd input);
  Status read_blocks(const OnText& on_block);
  void keep(std::string_view block);

  Fd stream_;  // until it has been read
  // The text is that of `file_` from `start_` on, followed by `in_memory_`.
  Fd file_;
  off_t start_ = 0;
  std::string in_memory_;
};

}  // namespace klock
