// SPDX-License-Identifier: MIT
// Warns of options that are valid, but that almost surely do not say what the user has meant. Slips in values
// are found by app/slip_warnings.hpp, and a forgotten name by cli/forgotten_name.hpp.
#pragma once

#include "cli/words.hpp"

namespace klock {

// Prints the warnings on standard error, unless -q is given. Reads the environment.
void warn_of_options(const ParsedWords& words);

}  // namespace klock
