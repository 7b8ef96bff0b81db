// SPDX-License-Identifier: MIT
#pragma once

#include "store/redis/wire/reply.hpp"

#include <optional>
#include <string_view>
#include <vector>

namespace klock::redis {

// A server's standing: whether it is in charge of the locks, so that what it says of them is true now. All
// of this is pure.

// A field of the answer to HELLO; "": it has none.
std::string_view hello_field(const Reply& hello, std::string_view name);

// The probe: a write that changes nothing, which a server that is not in charge refuses like any other. A
// server that is out of memory accepts it. `requests`: LockKeys::requests, which never has the field that is
// deleted.
inline std::vector<std::string_view> probe_of(std::string_view requests) {
  return {"HDEL", requests, ""};
}

// Why the server may be out of date (not_ready), by its answer to HELLO, INFO REPLICATION, CLUSTER INFO or
// the probe. nullopt: this answer gives no reason. `in_cluster`: there a replica does not answer for its
// master, but names it.
std::optional<Error> why_stale(const Reply& answer, bool in_cluster);

}  // namespace klock::redis
