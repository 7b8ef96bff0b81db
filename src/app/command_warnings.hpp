// SPDX-License-Identifier: MIT
// Warns of a command, or a check of --unless, that cannot do what its text suggests. Nothing here blocks.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"

namespace klock {

void warn_of_slips_in_commands(const RunRequest& request, const Context& context);

}  // namespace klock
