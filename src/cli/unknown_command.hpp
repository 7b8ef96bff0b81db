// SPDX-License-Identifier: MIT
// Advice for a word that is not a subcommand.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace klock {

// Returns the subcommand that `word` is, abbreviates or misspells, or "" if there is none.
std::string_view nearest_subcommand(std::string_view word);

// The message for an unknown subcommand, such as "unknown command 'lsit', did you mean 'list'?". `words` is
// the command line from the unknown word on, and must not be empty. A password in a URL is hidden.
std::string unknown_command(std::span<const std::string> words);

}  // namespace klock
