// SPDX-License-Identifier: MIT
// Advice for an option that a subcommand does not have.
#pragma once

#include "cli/subcommands.hpp"

#include <span>
#include <string>
#include <string_view>

namespace klock {

// Whether `word` is a long option with one dash, as consul has them: `-timeout=5s`, `-wait`.
bool is_long_with_one_dash(std::string_view word);

// "unknown option '--wiat', did you mean '--wait'?". `option` is the unknown part of the first of `words`,
// which are the rest of the command line. Never shows the option's value: it may be a password.
std::string unknown_option(const Syntax& syntax, const std::string& option,
                           std::span<const std::string> words);

// Two parts of a message with "; " between them, or a space after a question. `second` may be empty.
std::string followed_by(std::string first, std::string_view second);

}  // namespace klock
