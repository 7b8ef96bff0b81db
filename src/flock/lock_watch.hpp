// SPDX-License-Identifier: MIT
#pragma once

#include "util/backoff.hpp"
#include "util/fd.hpp"
#include "util/file_locks.hpp"

namespace klock {

// Tells when a flock(2) lock has ended, without having its descriptor: a copy would keep the lock alive.
// It never tries to lock the file either, as that could make somebody's `flock -n` fail. For one thread.
class LockWatch {
 public:
  // `link` leads to the file. `likely_user` has the lock and probably keeps it; without its pid, such a
  // process is searched for.
  LockWatch(const std::string& link, const FileLockUser& likely_user);

  // To sleep on: when either is due, call has_ended().
  int fd() const { return closes_.get(); }
  Instant next_look() const { return next_look_; }

  // Looks if the file was closed or the time has come.
  bool has_ended();
  // Looks now. Blocks like locks_on() when the process that was known to have the lock no longer has it.
  bool is_held();

  const FileLock& lock() const { return lock_; }

 private:
  bool was_closed();
  bool find_user();

  const FileLock lock_;
  FileLockUser user_;
  bool may_find_user_ = true;
  Fd closes_;  // inotify
  Backoff looks_{std::chrono::milliseconds(4), std::chrono::milliseconds(500)};
  Instant next_look_{};
};

// The other processes that have `lock`, as far as we may see them, each once. Reads all of /proc.
std::vector<FileLockUser> users_of(const FileLock& lock);

}  // namespace klock
