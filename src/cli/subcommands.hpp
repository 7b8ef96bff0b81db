// SPDX-License-Identifier: MIT
#pragma once

#include "config/values/option.hpp"
#include "util/result.hpp"

#include <span>
#include <string>
#include <string_view>

namespace klock {

struct ParsedWords;

// How a subcommand treats the words that are not options.
enum class Words {
  subcommand,       // klock itself: its options end at the first word
  operands,         // options and words in any order
  flock,            // options end at the first other word, as in flock(1)
  name_and_command  // `run`: the first word is NAME, then comes a command whose words are not ours
};

// A subcommand. Its options are not listed here: each option names its subcommands (cli/options.hpp).
struct Syntax {
  std::string_view command = {};  // empty: klock itself
  std::string_view usage;         // after "klock COMMAND"
  std::string_view summary;
  std::string_view examples;    // the start of --help: whole lines, indented
  std::string_view notes = {};  // the end of --help; {}: the variables that are settings
  Words words = Words::operands;
  ShortList<ValueForm, 3> operands = {};  // for completions
  bool operand_repeats = false;           // the only operand may be repeated
  bool has_store = true;
  // Does the whole job and returns the exit status. Errors: usage, before anything is done.
  Result<int> (*perform)(const ParsedWords&) = nullptr;
};

// nullptr: `command` is not a subcommand. Empty: klock itself.
const Syntax* find_syntax(std::string_view command);
std::span<const Syntax> subcommands();

// For subcommands that only print: writes to standard output, reports a failure, returns the exit status.
int print_text(const std::string& text);

}  // namespace klock
