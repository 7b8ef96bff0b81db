// SPDX-License-Identifier: MIT
#pragma once

#include "config/option.hpp"
#include "util/result.hpp"

#include <span>
#include <string>
#include <string_view>

namespace klock {

struct ParsedWords;

// Where the words of a subcommand that are no options go.
enum class Words {
  subcommand,       // klock itself: its options end at the first word
  operands,         // options and words in any order
  name_and_command  // `run`: the first word is NAME, then comes a command whose words are not ours
};

// A subcommand, but for its options: each of those says itself where it belongs (cli/options.hpp).
struct Syntax {
  std::string_view command = {};  // empty: klock itself
  std::string_view usage;         // behind "klock COMMAND"
  std::string_view summary;
  std::string_view notes;  // the end of --help; {}: the variables that are settings
  Words words = Words::operands;
  ShortList<ValueForm, 3> operands = {};  // for completions
  bool operand_repeats = false;           // there is one, any number of times
  bool has_store = true;
  // Does the whole job and returns the exit status. Errors: usage, before anything is done.
  Result<int> (*perform)(const ParsedWords&) = nullptr;
};

// nullptr: `command` is no subcommand. Empty: klock itself.
const Syntax* find_syntax(std::string_view command);
std::span<const Syntax> subcommands();

// The whole job of what only prints: writes to standard output, tells a failure, returns the exit status.
int print_text(const std::string& text);

}  // namespace klock
