// SPDX-License-Identifier: MIT
// All command-line options, and which subcommands have them.
#pragma once

#include "cli/subcommands.hpp"
#include "config/values/option.hpp"

#include <string_view>
#include <vector>

namespace klock {

// The settings and all other options. Two options may have the same name if no subcommand has both.
std::vector<const Option*> all_options();

// Returns how `option` appears in the subcommand `syntax`, or nullptr if that subcommand lacks the option.
const OptionUse* use_in(const Syntax& syntax, const Option& option);

// The options of a subcommand, in the order in which --help shows them.
std::vector<const Option*> options_of(const Syntax& syntax);

std::string_view title_of(Heading heading);

}  // namespace klock
