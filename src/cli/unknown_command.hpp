// SPDX-License-Identifier: MIT
// Advice for a word that is not a subcommand.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace klock {

// The subcommand that `word` is, or is a misspelling of. Empty: none.
std::string_view nearest_subcommand(std::string_view word);

// "unknown command 'lsit', did you mean 'list'?" for the first of `words`, which are the rest of the command
// line and not empty. Hides the password in a URL.
std::string unknown_command(std::span<const std::string> words);

}  // namespace klock
