// SPDX-License-Identifier: MIT
#pragma once

#include "config/url/store_url.hpp"
#include "net/fault.hpp"
#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/interrupt.hpp"

#include <vector>

namespace klock {

// A connected, non-blocking stream socket to the server, over the first of its addresses that answers.
// Returns by the deadline, look-up included (lookup.hpp): addresses and "localhost" need none. Faults:
// interrupted, timeout, no_contact, final.
Io<Fd> dial(const RedisUrl& url, Instant deadline, Interrupt interrupt);

// look_up_slow_names() for those of `servers` that need a lookup.
bool look_up_servers(const std::vector<RedisUrl>& servers, Instant deadline, Interrupt interrupt);

}  // namespace klock
