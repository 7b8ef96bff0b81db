// SPDX-License-Identifier: MIT
// The table of subcommands: the syntax and help text of each, and the function that runs it.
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
  subcommand,       // klock itself: parsing stops at the first non-option, which is the subcommand
  operands,         // options and operands may come in any order
  flock,            // `flock`: all words from the first non-option on go into ParsedWords::command
  name_and_command  // `run`: the first non-option is NAME, and the second begins the command
};

// A subcommand. Its options are not listed here: each option names its subcommands (cli/options.hpp).
struct Syntax {
  std::string_view command = {};  // empty: klock itself
  std::string_view usage;         // the text after "klock COMMAND" in the usage line
  std::string_view summary;       // an imperative in lower case, without a full stop
  std::string_view examples;      // the "Examples:" part of --help: whole lines, indented
  std::string_view notes = {};    // follows the options in --help
  // If not empty, --help ends with the settings' variables and then these lines.
  std::string_view environment = {};
  Words words = Words::operands;
  ShortList<ValueForm, 3> operands = {};  // what shell completion offers for each operand
  bool operand_repeats = false;           // the only operand may be repeated
  bool has_store = true;
  // Runs the subcommand and returns its exit status. Errors: usage, and only before anything has been done.
  Result<int> (*perform)(const ParsedWords&) = nullptr;
};

// Returns nullptr if `command` is not a subcommand. An empty `command` gives the syntax of klock itself.
const Syntax* find_syntax(std::string_view command);
std::span<const Syntax> subcommands();

// A heading of `klock --help`. Each subcommand stands under exactly one.
struct SubcommandGroup {
  std::string_view title;
  std::string_view subcommands;  // a comma-separated list
};
std::span<const SubcommandGroup> subcommand_groups();

// Writes `text` to standard output, and a message to stderr if that fails. Returns the exit status. For
// subcommands that only print.
int print_text(const std::string& text);

}  // namespace klock
