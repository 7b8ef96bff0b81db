// SPDX-License-Identifier: MIT
// Tells when a flock(2) lock has ended, without having its descriptor: a copy would keep the lock alive.
#pragma once

#include "flock/file_reference.hpp"
#include "proc/file_locks.hpp"
#include "proc/process_facts.hpp"
#include "proc/process_handle.hpp"
#include "util/backoff.hpp"
#include "util/fd.hpp"

#include <unistd.h>

namespace klock {

// For one thread.
class LockWatch {
 public:
  enum class Seen {
    held,
    ended,
    locked_unseen  // the file is locked, but /proc does not show by whom
  };

  // `link` leads to the file, and `path` is its real name. `likely_user` has the lock and probably keeps it;
  // without its pid, such a process is searched for.
  LockWatch(const std::string& link, const std::string& path, const FileLockUser& likely_user);

  // To sleep on: when either is due, call look_if_due().
  int fd() const { return closes_.get(); }
  Instant next_look() const { return next_look_; }

  // Looks if the file was closed or the time has come; else the answer is `held`.
  Seen look_if_due();
  // Blocks like locks_on() when the process that was known to have the lock no longer has it.
  Seen look();

  // The process of user(), if it has run a program since that hides its descriptors.
  std::optional<ProcessFacts> hidden_user() const;

  const FileReference& file() const { return file_; }
  const FileLock& lock() const { return lock_; }
  pid_t user() const { return user_.pid; }  // the process that was last seen to have the lock; 0: none

 private:
  bool was_closed();
  Seen look_in_proc();
  bool has_hidden_heir() const;
  bool is_ended_by(const FileLock& other) const;

  const FileLock lock_;
  FileLockUser user_;
  Instant user_seen_at_ = BootClock::now();
  bool may_find_user_ = true;
  const pid_t session_ = getsid(0);  // the caller's, as a keeper leaves it only later
  const Instant begun_ = facts_of(getpid()).value_or(ProcessFacts{}).started;
  const FileReference file_;
  std::optional<ProcessHandle> first_user_;  // known by its pidfd, even if /proc hides it later
  Fd closes_;                                // inotify
  Backoff looks_{std::chrono::milliseconds(4), std::chrono::milliseconds(500)};
  Instant next_look_{};
};

// The other processes that have `lock`, as far as we may see them, each once. Reads all of /proc.
std::vector<FileLockUser> users_of(const FileLock& lock);

}  // namespace klock
