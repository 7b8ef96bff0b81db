// SPDX-License-Identifier: MIT
// Finds out whether one host name or load balancer leads to several masters, each with locks of its own.
#pragma once

#include "config/url/store_url.hpp"
#include "lease/diagnosis.hpp"
#include "util/interrupt.hpp"

namespace klock::redis {

// Asks the server for its identity over several new connections, spread over the addresses of its host.
// Blocks until `deadline` at most. Returns a finding only for a danger; a connection that fails does not
// count.
std::optional<Finding> find_rival_masters(const RedisUrl& url, Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
