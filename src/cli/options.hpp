// SPDX-License-Identifier: MIT
#pragma once

#include "cli/subcommands.hpp"
#include "config/values/option.hpp"

#include <string_view>
#include <vector>

namespace klock {

// The settings and all other options. Two may have the same name if no subcommand has both.
std::vector<const Option*> all_options();

// nullptr: `syntax` does not have it.
const OptionUse* use_in(const Syntax& syntax, const Option& option);

// In the order of --help.
std::vector<const Option*> options_of(const Syntax& syntax);

std::string_view title_of(Heading heading);

}  // namespace klock
