// SPDX-License-Identifier: MIT
// Finds the holders and waiters of flock(2) locks through /proc.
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
  std::string file;  // the locked file as "MAJOR:MINOR:INODE", such as "fe:00:4711"
  // The process that called flock(2). It may have ended since; inside a container `locker` is then 0.
  pid_t locker = 0;
  bool shared = false;
  bool waits = false;  // the locker still waits for the lock

  // The result of device_of(), or 0 if unknown, as for every lock from /proc/locks. The device is needed
  // because two files in different btrfs subvolumes, or in different layers of an overlay, may have the
  // same `file`.
  dev_t device = 0;

  bool is_on_file_of(const FileLock& other) const {
    return file == other.file && (device == other.device || device == 0 || other.device == 0);
  }
  bool operator==(const FileLock& other) const {
    return is_on_file_of(other) && locker == other.locker && shared == other.shared && waits == other.waits;
  }
};

// A "user" of a lock: a process, and its descriptor through which it holds the lock.
struct FileLockUser {
  pid_t pid = 0;
  int fd = -1;
  FileLock lock;
};

// The flock(2) locks in a text like /proc/locks or /proc/PID/fdinfo/FD. Other lines are skipped.
std::vector<FileLock> parse_file_locks(std::string_view text);

// Returns the FileLock::file value for `path`, or "" if there is no such file.
std::string file_identity(const std::string& path);

// Returns the FileLock::device value for `path`, or 0 on failure. Uses only cached attributes, so that it
// does not hang on a dead file server.
dev_t device_of(const std::string& path);

// The holders and waiters of `file` (a file_identity()), from /proc/locks. Blocks for up to some 20 ms. The
// list may be incomplete: inside a container the kernel leaves out a lock whose locker has ended or is
// outside the container. Anywhere, a lock may be missed if the list changes while it is read. Returns nullopt
// if the list cannot be opened.
std::optional<std::vector<FileLock>> locks_on(const std::string& file);

// The lock that descriptor `fd` of process `pid` holds; `pid` 0 means this process. Returns nullopt if there
// is no lock, or we may not inspect the process. Takes microseconds.
std::optional<FileLock> lock_of_descriptor(pid_t pid, int fd);

// Whether /proc shows our descriptor `fd`, and so would show its lock.
bool is_descriptor_shown(int fd);

// Whether the descriptor of `user` is seen to have a byte lock that starts at `byte`, but no flock(2) lock.
bool is_unlocked_with_byte(const FileLockUser& user, off_t byte);

// Whether the descriptor of `user` is seen to have a byte lock that starts at `byte`.
bool has_byte_lock(const FileLockUser& user, off_t byte);
// Whether our descriptor `fd` is seen to have a byte lock that starts at `first` or later.
bool has_byte_lock_from(int fd, off_t first);

// All locks that the descriptors of one process hold; empty if we may not inspect the process.
std::vector<FileLock> locks_of_process(pid_t pid);

// Which descriptors of each process a search reads. A server may have a hundred thousand, which take a second
// to read, whereas a lock file nearly always has one of the `low` ones, below 1024.
enum class Descriptors { low, all };

// The descriptors of one process that hold a lock on `file`; empty if we may not inspect the process.
std::vector<FileLockUser> users_of(const std::string& file, pid_t pid, Descriptors which = Descriptors::all);
// The descriptors that hold a lock on `file`, in all processes that we may inspect except this one. Reads all
// of /proc. Empty if /proc belongs to another pid namespace. A search of the `low` descriptors must be quick:
// after 100 ms it reads only `likely_fd` of the remaining processes.
std::vector<FileLockUser> users_of(const std::string& file, Descriptors which = Descriptors::all,
                                   int likely_fd = -1);

}  // namespace klock
