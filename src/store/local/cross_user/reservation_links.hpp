// SPDX-License-Identifier: MIT
// Keeps a lock taken for all users without a process, by symbolic links in the cross-user directory.
#pragma once

#include "store/local/cross_user/public_hold.hpp"
#include "util/fd.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// The text of a link is JSON. A link is read and never followed; nobody can change its text, and its owner
// shows who made it. The first link of a lock is STEM.held. That name may be taken by another reader, or by
// an old link that only its owner can remove, so further links are STEM.more/ID. Nothing blocks.
class ReservationLinks {
 public:
  // `directory` must outlive this object.
  ReservationLinks(const Fd& directory, const std::string& stem);

  // read() and find() return only reservations that have not expired. read() stops after `most` of them.
  std::vector<PublicHold> read(std::size_t most = SIZE_MAX) const;
  std::optional<PublicHold> find(const std::string& id) const;

  // Like read(), but may leave out readers, and the holders of other slots than that of `me` if they have the
  // same number of slots. This is several times quicker, because their links are not parsed.
  std::vector<PublicHold> read_rivals_of(const PublicHold& me) const;

  // put() and remove() require that we have a holder tag on the lock's file, so that nobody tidies up
  // meanwhile. put() replaces a reservation with the same id, and returns 0 or an errno.
  int put(const PublicHold& reservation) const;
  void remove(const std::string& id) const;

  // Removes the expired reservations that we may remove. If many reservations are still valid, some expired
  // ones may be missed. Precondition: nobody else has the lock's file locked.
  void tidy() const;

 private:
  std::vector<PublicHold> read(std::size_t most, const PublicHold* rival_of) const;
  bool is_first(const std::string& id) const;

  const Fd& directory_;
  const std::string first_;
  const std::string more_;
};

}  // namespace klock
