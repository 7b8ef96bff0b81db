// SPDX-License-Identifier: MIT
// Opens a connection to a server, over TCP or a Unix socket, within a deadline.
#pragma once

#include "config/url/store_url.hpp"
#include "net/fault.hpp"
#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/interrupt.hpp"

#include <vector>

namespace klock {

// Returns a non-blocking socket that is connected to the first of the server's addresses that answers. The
// deadline includes the name lookup (lookup.hpp), which numeric addresses and "localhost" do not need.
// Faults: interrupted, timeout, no_contact, final.
Io<Fd> dial(const RedisUrl& url, Instant deadline, Interrupt interrupt);

// False for a numeric address, "localhost", and the empty host of a Unix socket.
bool needs_lookup(const std::string& host);

// Calls look_up_slow_names() for those of `servers` whose host needs a lookup.
bool look_up_servers(const std::vector<RedisUrl>& servers, Instant deadline, Interrupt interrupt);

}  // namespace klock
