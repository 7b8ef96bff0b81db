// SPDX-License-Identifier: MIT
// Judges a server's role from its replies: is it the master that is in charge of the locks, so that what it
// says about them is up to date? These functions do no I/O.
#pragma once

#include "store/redis/wire/reply.hpp"

#include <optional>
#include <string_view>
#include <vector>

namespace klock::redis {

// The value of a field in the answer to HELLO, or "" if there is no such field.
std::string_view hello_field(const Reply& hello, std::string_view name);

// The probe: a write that changes nothing. A server that is not in charge refuses it like any other write,
// but a server that is only out of memory accepts it. `requests` is LockKeys::requests, a hash that never has
// the field that the probe deletes.
inline std::vector<std::string_view> probe_of(std::string_view requests) {
  return {"HDEL", requests, ""};
}

// Why the server may be out of date (an error of kind not_ready), judging by its answer to HELLO, INFO
// REPLICATION, CLUSTER INFO or the probe. nullopt: this answer gives no reason. With `in_cluster`, being a
// replica is no reason, because a replica in a Cluster redirects us to its master instead of answering.
std::optional<Error> why_stale(const Reply& answer, bool in_cluster);

}  // namespace klock::redis
