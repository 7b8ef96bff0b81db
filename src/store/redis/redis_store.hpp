// SPDX-License-Identifier: MIT
// The Redis store: keeps locks in a Redis or Valkey server, 5.0 or later. That server may stand alone, be the
// master that Sentinels name, or be a master in a Cluster.
#pragma once

#include "lease/lock_store.hpp"
#include "store/redis/client/route.hpp"
#include "store/redis/session/access_check.hpp"

#include <memory>
#include <string>

namespace klock {

// `scripting` is what Diagnostics::check_access() asks of the server.
std::unique_ptr<LockStore> open_redis_store(const redis::Topology& topology, const std::string& prefix,
                                            redis::Scripting scripting = redis::Scripting::optional);

}  // namespace klock
