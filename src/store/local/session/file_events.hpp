// SPDX-License-Identifier: MIT
// Wakes a waiter or holder when its lock file is removed, renamed or touched, by inotify(7).
#pragma once

#include "util/fd.hpp"

#include <sys/inotify.h>

#include <chrono>
#include <cstdint>
#include <string>

namespace klock {

// How often a process checks its lock file if it has no inotify watch. A holder always checks the file's
// path this often.
inline constexpr std::chrono::seconds k_unwatched_interval{1};
// How often a process checks its lock file if it has a watch. A holder needs this check only to keep the
// file's date fresh.
inline constexpr std::chrono::minutes k_watched_interval{10};

// A user has only a few inotify instances, so every caller must also work without one. Closing an instance
// takes milliseconds. No function blocks.
class FileEvents {
 public:
  // IN_MODIFY is left out, as each new waiter writes to the file. A stop request touches the file's times,
  // which is IN_ATTRIB, like an unlink.
  static constexpr std::uint32_t k_changes = IN_ATTRIB | IN_DELETE_SELF | IN_MOVE_SELF;

  // Starts to watch the lock file, unless it is watched already. Returns false if inotify is not available or
  // the file cannot be watched.
  bool open(const std::string& lock_file);
  // Also watches `path`. Returns false if that is not possible.
  bool add(const std::string& path, std::uint32_t kinds);
  void close() { fd_.reset(); }

  int fd() const { return fd_.get(); }  // -1: nothing is watched
  std::chrono::seconds poll_interval() const { return fd_ ? k_watched_interval : k_unwatched_interval; }
  // The kinds of all events that have come since the last call.
  std::uint32_t drain() const;

 private:
  Fd fd_;
};

}  // namespace klock
