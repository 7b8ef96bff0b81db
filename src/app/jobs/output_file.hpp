// SPDX-License-Identifier: MIT
// The file of --output, or an item's file of --output-dir, to which the command appends by itself.
#pragma once

#include "util/fd.hpp"
#include "util/result.hpp"

#include <sys/types.h>

#include <string>

namespace klock {

// Without a file, all calls do nothing. Only the file system can make a call block.
class OutputFile {
 public:
  // Opens `path` as a shell does for `>>`, but refuses a FIFO that has no reader. Errors: no_room.
  static Result<OutputFile> open(const std::string& path);
  // Foresees the errors of open(), and creates nothing.
  static Status check(const std::string& path);
  // Creates the directory `path` and its missing parents, as `mkdir -p` does. Errors: no_room.
  static Status make_directory(const std::string& path);
  static Status check_directory(const std::string& path);  // foresees those errors, and creates nothing

  int fd() const { return writer_.get(); }  // above 2 and close-on-exec, or -1

  // Call both under the lock, as the holders before and after us may use the same file. end() closes fd().
  void begin();
  void end();

  // The end of the text between begin() and end(); "" unless the file is regular and readable. A line with
  // carriage returns is reduced to its last part that is not empty, and each line ends in a newline.
  std::string tail() const;
  // The last `count` lines of tail() that are not blank, each cut to `longest` bytes. They have no NULs, no
  // blanks at their ends, and newlines only between them.
  std::string last_lines(std::size_t count, std::size_t longest) const;

  bool has_text() const { return static_cast<bool>(reader_); }  // the file is regular and readable
  // Whether the file's file system is full now. False unless the file is regular and readable.
  bool is_disk_full() const;

 private:
  Fd writer_, reader_;
  off_t begin_ = 0, end_ = 0;
};

}  // namespace klock
