// SPDX-License-Identifier: MIT
// Advice for a word of the command line that klock does not know: a subcommand or an option.
#pragma once

#include "cli/subcommands.hpp"

#include <span>
#include <string>
#include <string_view>

namespace klock {

// Returns the subcommand that `word` is, abbreviates or misspells, or "" if there is none.
std::string_view nearest_subcommand(std::string_view word);

// The message for an unknown subcommand, such as "unknown command 'lsit', did you mean 'list'?". `words` is
// the command line from the unknown word on, and must not be empty. A password in a URL is hidden.
std::string unknown_command(std::span<const std::string> words);

// Whether `word` is a long option written with one dash, in the style of consul: `-timeout=5s`, `-wait`. Only
// the names of klock's options and well-known names from other programs count, and only if the word has at
// least four characters. `-help` does not count, nor does another program's option that begins with `-m`,
// because these are valid uses of -h and -m.
bool is_long_with_one_dash(std::string_view word);

// Whether `syntax` is that of `klock each`, and `letter` is a well-known option of xargs or GNU parallel.
bool is_habit_of_batches(const Syntax& syntax, char letter);

// The message for an unknown option, such as "unknown option '--wiat', did you mean '--wait'?". `words` is
// the command line from the faulty word on, and `option` is the unknown part of that word. A value that could
// be a password is not shown: the next word, the text after '=', or the text attached to -a, -p or -u.
std::string unknown_option(const Syntax& syntax, const std::string& option,
                           std::span<const std::string> words);

// Joins two parts of a message with "; ", or with a space if `first` is a question. `second` may be empty.
std::string followed_by(std::string first, std::string_view second);

}  // namespace klock
