// SPDX-License-Identifier: MIT
// Lets klock ask the keepers of this host to check their file locks at once. Unasked, a keeper releases its
// hold in the store some milliseconds after the file's lock has ended, and the script's next flock invocation
// must not find the store busy meanwhile.
#pragma once

#include "proc/file_locks.hpp"
#include "util/clock.hpp"
#include "util/fd.hpp"

#include <optional>
#include <set>
#include <string>
#include <vector>

namespace klock {

// Each keeper listens on an abstract Unix socket, which every user can reach and which ends with the process.
// Connecting is the question; the keeper reads nothing. If the file's lock is still held, the keeper answers
// with one byte. Otherwise it closes the connection after it has released.
class KeeperSocket {
 public:
  // `name` comes from flock_name(), `place` is the store and the prefix, and `id` is the hold's id. Best
  // effort: if there is no socket, fd() is -1.
  KeeperSocket(const std::string& name, const FileLock& lock, const std::string& place,
               const std::string& id);

  int fd() const { return socket_.get(); }  // readable when somebody asks
  void close() { socket_.reset(); }

  // Accepts a connection, if one is waiting; does not block. Call this before checking the file's lock, so
  // that the answer is not older than the question. Closes the socket if connections cannot be accepted at
  // all.
  Fd take_question();
  // Answers that the file is still locked. `is_sure` is false if the keeper cannot see who has locked it.
  static void answer_held(const Fd& question, bool is_sure);

 private:
  Fd socket_;
};

// The asking side: the keepers that ran on this host when the object was constructed. Each call blocks for
// two seconds at most.
class Keepers {
 public:
  // Finds the keepers of the lock `name` (see flock_name()), or of all locks if `name` is empty.
  explicit Keepers(const std::string& name = {});

  bool is_empty() const { return addresses_.empty(); }

  // Waits until the keepers whose file locks have ended have released. With `shared`, only the keepers of
  // exclusive locks are asked. Gives up at `limit`. Returns false if a keeper of `file` (a FileLock::file;
  // "": any file) cannot see who has locked it; that keeper will release only when it finds the file free.
  bool settle(bool shared, const std::string& file = {}, Instant limit = k_never) const;

  // Waits until no keeper locks the free file with a LockProbe, or one of them has found the file locked.
  // Gives up at `limit`.
  void await_probes(Instant limit) const;

  // Like settle(), but asks only the keeper of `lock` in `place`, or in any place if `place` is empty. If the
  // lock is still held, returns the keeper's pid, which is 0 for a keeper in another container. Only a keeper
  // of our user or of root, or the process that took the lock, is believed.
  std::optional<pid_t> ask_about(const FileLock& lock, const std::string& place = {}) const;

  // Whether a keeper listens for some shared lock on the file of `lock`. Asks nobody.
  bool has_reader_beside(const FileLock& lock) const;

  // Whether the hold `id` has a keeper that does not answer that its file is still locked.
  bool fails_to_confirm(const std::string& id) const;

  // Returns the pids of the keepers that still hold this name for another file than that of `lock`, which
  // means a file that has been removed. If `lock` is exclusive, only keepers of exclusive locks are asked.
  std::vector<pid_t> of_removed_files(const FileLock& lock) const;

 private:
  std::set<std::string> addresses_;
};

// Call this after giving up the file lock `lock`. Blocks until its keeper has released the hold, or has
// answered that the lock is still held, but for two seconds at most.
void await_keeper_of(const FileLock& lock);

}  // namespace klock
