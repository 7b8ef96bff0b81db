// SPDX-License-Identifier: MIT
#pragma once

#include "net/fault.hpp"
#include "util/clock.hpp"
#include "util/interrupt.hpp"

#include <string>
#include <vector>

namespace klock {

// The addresses of `host` in numbers, best first, as getent(1) knows them: the name service of this machine
// with all its modules, which a static klock cannot load. Without a usable getent, as /etc/hosts and DNS know
// them. Either is asked in a process of its own, which can be killed when the deadline has passed, while
// getaddrinfo(3) can't be cancelled. Faults: interrupted, timeout, no_contact (no such name), final.
Io<std::vector<std::string>> look_up(const std::string& host, Instant deadline, Interrupt interrupt);

// For a caller that gave each of several servers only a moment, and reached none. Looks up `hosts` all at
// once, until the deadline or shortly after the first answer. From then on look_up() answers at once for each
// name that was slow, with the addresses that this function found last. True: there are new addresses, so
// another try is worthwhile.
bool look_up_slow_names(const std::vector<std::string>& hosts, Instant deadline, Interrupt interrupt);

}  // namespace klock
