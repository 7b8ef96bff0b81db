// SPDX-License-Identifier: MIT
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// A flock(2) lock, as /proc shows it. It belongs to an open file, and so to every process that has inherited
// the descriptor.
struct FileLock {
  std::string file;  // "fe:00:4711": device and inode
  pid_t locker = 0;  // called flock(2), and may have ended since; in a container it is 0 then
  bool shared = false;
  bool waits = false;  // not granted yet

  // As device_of() tells it; 0: unknown, as in /proc/locks. Files of different btrfs subvolumes, or of
  // different layers of an overlay, may have the same `file`.
  dev_t device = 0;

  bool is_on_file_of(const FileLock& other) const {
    return file == other.file && (device == other.device || device == 0 || other.device == 0);
  }
  bool operator==(const FileLock& other) const {
    return is_on_file_of(other) && locker == other.locker && shared == other.shared && waits == other.waits;
  }
};

// A descriptor of some process that holds a lock.
struct FileLockUser {
  pid_t pid = 0;
  int fd = -1;
  FileLock lock;
};

// The flock(2) locks in a text like /proc/locks or /proc/PID/fdinfo/FD. Other lines are skipped.
std::vector<FileLock> parse_file_locks(std::string_view text);

// FileLock::file of what `path` leads to; empty: there is no such file.
std::string file_identity(const std::string& path);

// FileLock::device of what `path` leads to. Uses only cached facts, so that it does not hang on a dead
// server.
dev_t device_of(const std::string& path);

// Holders and waiters, from /proc/locks. Blocks for up to some 20 ms. Locks whose locker is 0 are left out,
// and a list that changes while it is read may lack a line.
std::vector<FileLock> locks_on(const std::string& file);

// The lock that a descriptor holds; `pid` 0: one of ours. nullopt: none, or we may not look. Takes
// microseconds.
std::optional<FileLock> lock_of_descriptor(pid_t pid, int fd);

// All locks that the descriptors of one process hold; none if we may not look.
std::vector<FileLock> locks_of_process(pid_t pid);

// The descriptors of one process that hold a lock on `file`; none if we may not look.
std::vector<FileLockUser> users_of(const std::string& file, pid_t pid);
// The same for all processes but this one. Reads all of /proc.
std::vector<FileLockUser> users_of(const std::string& file);

}  // namespace klock
