// SPDX-License-Identifier: MIT
#pragma once

#include "lease/claim.hpp"
#include "util/clock.hpp"

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

namespace klock {

// The public facts about a holder, visible to all users of a host. The holder is a process (holder_tags.hpp)
// or a reservation (reservation_links.hpp).
struct PublicHold {
  std::string id;  // Token::id
  Mode mode = Mode::exclusive;
  std::size_t slot = 0;     // of Mode::slots: which one
  std::size_t slots = 0;    // and of how many
  std::uint64_t fence = 0;  // the same for a holder and those who have joined it
  Instant since{};          // to a tenth of a second
  uid_t uid = 0;

  // Of a process.
  pid_t pid = 0;
  std::uint32_t pid_namespace = 0;  // the namespace of `pid`; 0: unknown
  bool joined = false;

  // Of a reservation.
  std::optional<Instant> until = {};
  bool cooldown = false;       // --min-hold; else it is the hold itself
  std::string directory = {};  // its user's lock directory, which has its record
};

inline bool exclude_each_other(const PublicHold& a, const PublicHold& b) {
  if (a.mode == Mode::exclusive || b.mode == Mode::exclusive) return true;
  return a.mode == Mode::slots && b.mode == Mode::slots && a.slot == b.slot;
}

}  // namespace klock
