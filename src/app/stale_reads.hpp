// SPDX-License-Identifier: MIT
#pragma once

#include "app/context.hpp"

#include <string>

namespace klock {

// For subcommands that only show what the store has: a server that may be out of date, such as a replica, is
// read all the same, and the user is told so, once. `subject`: what the message begins with.
void allow_stale_reads(const Context& context, const std::string& subject);

}  // namespace klock
