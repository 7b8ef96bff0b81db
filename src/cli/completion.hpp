// SPDX-License-Identifier: MIT
#pragma once

#include "util/result.hpp"

#include <string>
#include <string_view>

namespace klock {

// What `klock completion WORD` prints: for a shell its script from completions/, byte for byte.
//
// The scripts list no options and no subcommands: they read `klock completion table`, so they fit the klock
// that they complete, and the build need not run klock for them. A line of the table has these fields
// between tabs; within a field spaces separate the items, and an empty one is "-":
//   kind     subcommand, operand or option
//   where    the subcommands that it is offered for; "klock": before a subcommand
//   names    "run"; for an operand its number, or "*" for any; "-w --wait"
//   offer    an Offer (config/values/option.hpp); empty: it takes no value
//   noun, choices   of its ValueForm
//   trait    a Trait
//   rivals   the names of the options that it excludes
//   help
// A shell may keep its script over an upgrade of klock: new fields go at the end.
//
// Errors: usage, for any other word.
Result<std::string> completion_text(std::string_view word);

}  // namespace klock
