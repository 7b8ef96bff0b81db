// SPDX-License-Identifier: MIT
// Shell completion: the scripts for bash, zsh and fish, and the table of options that those scripts read.
#pragma once

#include "util/result.hpp"

#include <string>
#include <string_view>

namespace klock {

// Returns what `klock completion WORD` prints. For the name of a shell, that is the shell's script from
// completions/, byte for byte.
//
// The scripts list no options and no subcommands. They read `klock completion table` instead, so they always
// match the installed klock, and the build need not run klock to make them. Each line of the table has the
// following fields, separated by tabs. Spaces separate the items within a field, and an empty field is "-".
//   kind     "subcommand", "operand" or "option"
//   where    the subcommands in which the entry is offered; "klock" means before any subcommand
//   names    a subcommand's name, an operand's number ("*" for any), or an option's names ("-w --wait")
//   offer    an Offer (config/values/option.hpp); empty if the entry takes no value
//   noun     ValueForm::noun
//   choices  ValueForm::choices
//   trait    a Trait
//   rivals   the names of the options that this option excludes
//   help     the description that the shell shows
// New fields must go at the end, because a shell may keep an old script after an upgrade of klock.
//
// Errors: usage, if `word` is not "bash", "zsh", "fish" or "table".
Result<std::string> completion_text(std::string_view word);

}  // namespace klock
