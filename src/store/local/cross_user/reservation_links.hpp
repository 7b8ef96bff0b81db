// SPDX-License-Identifier: MIT
#pragma once

#include "store/local/cross_user/public_hold.hpp"
#include "util/fd.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// Keeps a lock taken for all users without a process, by symbolic links in the common directory, whose text
// is JSON. A link is read and never followed; nobody can change its text, and its owner is proven. The first
// is STEM.held. That name may be taken, by another reader or by an old link that only its owner can remove:
// further ones are STEM.more/ID. Nothing blocks.
class ReservationLinks {
 public:
  // `directory` must outlive this.
  ReservationLinks(const Fd& directory, const std::string& stem);

  // The reservations that have not expired: any `most` of them, or the one with this id.
  std::vector<PublicHold> read(std::size_t most = SIZE_MAX) const;
  std::optional<PublicHold> find(const std::string& id) const;

  // Precondition of both: we show a badge on the lock's file, so nobody tidies up meanwhile.
  int put(const PublicHold& reservation) const;  // in place of the one with its id; 0 or an errno
  void remove(const std::string& id) const;

  // Removes expired reservations, as far as we may; among many that last, only some. Precondition: nobody
  // else has the lock's file locked.
  void tidy() const;

 private:
  bool is_first(const std::string& id) const;

  const Fd& directory_;
  const std::string first_;
  const std::string more_;
};

}  // namespace klock
