// SPDX-License-Identifier: MIT
// The FILE or FD argument of `klock flock`, opened and locked as flock(1) does it.
#pragma once

#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <string>

namespace klock {

// Unlike all other descriptors of klock, this file's descriptor is inherited by the command, unless
// hide_from_command() is called.
class FlockFile {
 public:
  // Opens the file, and creates it if it is missing. Errors: no_file, no_room, system.
  static Result<FlockFile> open(const std::string& path);
  // Returns what path() would after open(), but opens and creates nothing. Errors: those of open().
  static Result<std::string> path_if_opened(const std::string& path);
  // Uses a descriptor of the caller, which this class never closes. Errors: bad_input.
  static Result<FlockFile> inherit(int fd);

  // Blocks until the file is locked (true) or `limit` has passed (false); always tries at least once. If the
  // path leads to another file by then, that file is locked instead. Signals have their usual effect
  // meanwhile. Precondition: one thread. Errors: those of open() and inherit().
  Result<bool> lock(bool shared, Instant limit);

  // Unlocks the file for all processes that share the descriptor.
  void unlock() const;
  // Closes our copy of the descriptor, unless it is inherited. The lock stays while another process has a
  // copy.
  void close() { opened_.reset(); }
  // Replaces our descriptor by a new one without a lock, and returns whether another process still has a copy
  // of the old one. If the kernel does not tell, returns true unless the file is free. Does not block. The
  // old descriptor is not replaced if the file is a device or a FIFO (returns false), or cannot be reopened
  // (returns true).
  bool reopen_and_check_for_copies();
  void hide_from_command() const;

  int fd() const { return is_inherited() ? inherited_ : opened_.get(); }
  bool is_inherited() const { return inherited_ >= 0; }
  std::string proc_path() const;  // a path in /proc that leads to the file even after its removal

  // Returns the file's real path, or its last path if it has been removed. The result is empty for a pipe or
  // a socket. Errors: system.
  Result<std::string> path() const;

 private:
  Status open_as(int access);
  bool is_current() const;

  std::string path_;  // as typed
  Fd opened_;
  int inherited_ = -1;
};

}  // namespace klock
