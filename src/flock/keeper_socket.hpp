// SPDX-License-Identifier: MIT
// A keeper releases its hold in the store some milliseconds after the file's lock has ended. The next line of
// the same script must not find the store busy meanwhile, so it asks the keepers of this host to look at
// once.
//
// Each keeper listens on an abstract Unix socket, which every user can reach and which ends with the process.
// A connection is the question. The answer is one byte if the lock is still held; otherwise the socket closes
// after the release. A keeper reads nothing from it.
#pragma once

#include "proc/file_locks.hpp"
#include "util/fd.hpp"

#include <optional>
#include <set>
#include <string>
#include <vector>

namespace klock {

// The keeper's side.
class KeeperSocket {
 public:
  // `name`: flock_name(). `place`: store and prefix. `id`: of the hold. Best effort: without a socket fd() is
  // -1.
  KeeperSocket(const std::string& name, const FileLock& lock, const std::string& place,
               const std::string& id);

  int fd() const { return socket_.get(); }  // readable when somebody asks
  void close() { socket_.reset(); }

  // Does not block. Take the question before looking, so that the answer is not older than the question.
  Fd take_question() const;
  // `is_sure`: else the file is locked, but the keeper cannot see by whom.
  static void answer_held(const Fd& question, bool is_sure);

 private:
  Fd socket_;
};

// The keepers that this host had when this was made. Each call blocks for two seconds at most.
class Keepers {
 public:
  // Those of the lock `name` (flock_name()); empty: of all locks.
  explicit Keepers(const std::string& name = {});

  bool is_empty() const { return addresses_.empty(); }

  // Returns when those whose file locks have ended have released. A caller that wants a `shared` lock does
  // not ask those of shared ones. False: a keeper cannot see who has locked the file, and will release only
  // when it finds the file free.
  bool settle(bool shared) const;

  // The same for the keeper of one lock, in `place` or anywhere. Returns its pid (0: in another container) if
  // the lock is still held.
  std::optional<pid_t> ask_about(const FileLock& lock, const std::string& place = {}) const;

  // Likewise those of other files than that of `lock`: files that have had this name, and were removed. For
  // an exclusive `lock` only those of exclusive ones.
  std::vector<pid_t> of_removed_files(const FileLock& lock) const;

 private:
  std::set<std::string> addresses_;
};

// For a `lock` that has just been given up: returns when its keeper has released.
void await_keeper_of(const FileLock& lock);

}  // namespace klock
