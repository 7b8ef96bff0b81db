// SPDX-License-Identifier: MIT
#pragma once

#include "util/fd.hpp"
#include "util/file_locks.hpp"

#include <string>

namespace klock {

// A keeper releases its hold in the store some milliseconds after the file's lock has ended. The next line of
// the same script must not find the store busy meanwhile, so it asks the keepers of this host to look at
// once.
//
// Each keeper listens on an abstract Unix socket, which every user can reach and which ends with the process.
// A connection is the question. The answer is one byte if the lock is still held; otherwise the socket closes
// after the release. A keeper reads nothing from it.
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
  static void answer_held(const Fd& question);

 private:
  Fd socket_;
};

// Returns when the keepers of `name` whose file locks have ended have released, or after two seconds. A
// caller that wants a `shared` lock does not ask those of shared ones.
void settle_keepers(const std::string& name, bool shared);

// The same for the keeper of one lock, in `place` or anywhere. True: there is one, and the lock is still
// held.
bool ask_keeper_of(const FileLock& lock, const std::string& place = {});

}  // namespace klock
