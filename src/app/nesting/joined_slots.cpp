// SPDX-License-Identifier: MIT
#include "app/nesting/joined_slots.hpp"

#include "util/environment.hpp"
#include "util/files/abstract_socket.hpp"
#include "util/text/digest.hpp"

#include <sys/socket.h>

#include <cerrno>

namespace klock {

std::optional<Fd> count_joined_run(const Claim& claim, const Lease& lease) {
  if (!lease.joined || claim.mode != Mode::slots) return Fd();
  // Only runs with the same callers count together, as a run within a joined run is part of that run's work.
  std::string callers = claim.lock.key;
  for (const Token& token : claim.ancestors) callers += " " + token.id();
  const std::string address = "klock-joined/" + sha1_hex(callers);
  const bool is_in_slot =
      variable_text("KLOCK_MODE") == "slots" && variable_text("KLOCK_NAME") == claim.lock.as_typed();
  for (std::size_t slot = 0; slot < (is_in_slot ? 1 : claim.slots); ++slot) {
    Fd counted = bind_abstract(address + '/' + std::to_string(slot), SOCK_STREAM);
    if (counted || errno != EADDRINUSE) return counted;
  }
  return std::nullopt;
}

}  // namespace klock
