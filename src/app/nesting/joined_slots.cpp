// SPDX-License-Identifier: MIT
#include "app/nesting/joined_slots.hpp"

#include "util/files/abstract_socket.hpp"
#include "util/text/digest.hpp"

#include <sys/socket.h>

#include <cerrno>

namespace klock {

std::optional<Fd> count_joined_run(const Claim& claim, const Lease& lease) {
  if (!lease.joined || claim.mode != Mode::slots) return Fd();
  const std::string hold = "klock-joined/" + sha1_hex(claim.lock.key + " " + std::to_string(lease.fence));
  for (std::size_t slot = 0; slot < claim.slots; ++slot) {
    Fd counted = bind_abstract(hold + '/' + std::to_string(slot), SOCK_STREAM);
    if (counted || errno != EADDRINUSE) return counted;
  }
  return std::nullopt;
}

}  // namespace klock
