// SPDX-License-Identifier: MIT
// Tells the keeper of a script, without the store, that the script has called `klock release`. From then on
// the script no longer relies on the lock, so the keeper must not stop it even if the release fails.
#pragma once

#include "lease/lock_store.hpp"
#include "util/fd.hpp"

#include <string>

namespace klock {

// A notice is a datagram. Its address depends on the store, the lock and the hold's id, so a release of
// another lock does not arrive. Its content is a digest of the token, so only the holder can send it.
// Everything here is best effort, and does not block. A store without leases gets no notices, as its holds
// cannot be lost.
class ReleaseNotices {
 public:
  ReleaseNotices(const LockStore& store, const LockName& lock, const Token& token);

  bool has_arrived();
  int fd() const { return socket_.get(); }

 private:
  Fd socket_;
  std::string expected_;
};

void send_release_notice(const LockStore& store, const LockName& lock, const Token& token);

}  // namespace klock
