// SPDX-License-Identifier: MIT
// Resolves host names within a deadline. getaddrinfo(3) cannot be cancelled, so each lookup runs in a child
// process that can be killed.
#pragma once

#include "net/fault.hpp"
#include "util/clock.hpp"
#include "util/interrupt.hpp"

#include <string>
#include <vector>

namespace klock {

// Returns the numeric addresses of `host`, best first. Asks getent(1), which uses this machine's name service
// with all its modules; a static klock cannot load those itself. Without a usable getent, asks /etc/hosts and
// DNS. If the resolver is silent for half of the time, the result may be that of this process's last lookup.
// Faults: interrupted, timeout, no_contact (no such name), final.
Io<std::vector<std::string>> look_up(const std::string& host, Instant deadline, Interrupt interrupt);

// Looks up all `hosts` in parallel, until the deadline at most. Once one name is found, the others get at
// most half of the remaining time. This helps a caller that gives each of several servers too little time for
// a slow lookup. The addresses of slow names are remembered, and from then on look_up() returns them at once.
// Returns true if the remembered addresses have changed, so that another try is worthwhile.
bool look_up_slow_names(const std::vector<std::string>& hosts, Instant deadline, Interrupt interrupt);

}  // namespace klock
