// SPDX-License-Identifier: MIT
#pragma once

#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <string>

namespace klock {

// The FILE or FD of a line written for flock(1), opened and locked as flock(1) does it. Unlike all other
// descriptors of klock, this one is inherited by the command.
class FlockFile {
 public:
  // Creates it if it is missing. Errors: no_file, no_room, system.
  static Result<FlockFile> open(const std::string& path);
  // A descriptor of the caller; it is never closed here. Errors: bad_descriptor.
  static Result<FlockFile> inherit(int fd);

  // Blocks until it is locked (true) or `limit` has passed; always tries once. If the path leads to another
  // file by then, that one is locked instead. Signals have their usual effect meanwhile. Precondition: one
  // thread. Errors: those above.
  Result<bool> lock(bool shared, Instant limit);

  // For all processes that have the descriptor.
  void unlock() const;
  // Only our copy: the lock stays while another process has one.
  void close() { opened_.reset(); }
  // Like close(), but opens the file anew, without a lock. Returns whether another process still has the old
  // descriptor, however it got it; true if the kernel does not tell and the file is locked. Does not block.
  bool reopen_and_check_for_copies(bool shared);
  void hide_from_command() const;

  int fd() const { return is_inherited() ? inherited_ : opened_.get(); }
  bool is_inherited() const { return inherited_ >= 0; }
  std::string proc_path() const;  // in /proc; leads to it even if it has been removed

  // Its real path, the last one if it has been removed; empty for a pipe or a socket. Errors: system.
  Result<std::string> path() const;

 private:
  Status open_as(int access);
  bool is_current() const;

  std::string path_;  // as typed
  Fd opened_;
  int inherited_ = -1;
};

}  // namespace klock
