// SPDX-License-Identifier: MIT
// The facts about a holder that all users of a host can see. The holder is a process (holder_tags.hpp) or a
// reservation (reservation_links.hpp).
#pragma once

#include "lease/claim.hpp"
#include "util/clock.hpp"

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

namespace klock {

struct PublicHold {
  std::string id;  // Token::id
  Mode mode = Mode::exclusive;
  std::size_t slot = 0;     // with Mode::slots: the slot that is held
  std::size_t slots = 0;    // with Mode::slots: the number of slots
  std::uint64_t fence = 0;  // the same for a holder and those who have joined it
  Instant since{};          // the start of the hold, to a tenth of a second
  uid_t uid = 0;

  // The next three members are set only for a process.
  pid_t pid = 0;
  std::uint32_t pid_namespace = 0;  // the namespace of `pid`; 0: unknown
  bool joined = false;

  // The next three members are set only for a reservation.
  std::optional<Instant> until = {};
  bool cooldown = false;       // true: a cooldown (--min-hold); false: a detached hold
  std::string directory = {};  // the lock directory that has the hold's record
};

inline bool exclude_each_other(const PublicHold& a, const PublicHold& b) {
  if (a.mode == Mode::exclusive || b.mode == Mode::exclusive) return true;
  return a.mode == Mode::slots && b.mode == Mode::slots && a.slot == b.slot;
}

}  // namespace klock
