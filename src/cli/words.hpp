// SPDX-License-Identifier: MIT
#pragma once

#include "cli/app.hpp"
#include "util/result.hpp"

#include <span>
#include <string>
#include <vector>

namespace klock {

// A command line, taken apart.
struct ParsedWords {
  const Syntax* syntax = nullptr;
  std::vector<GivenOption> options;     // in the order given
  std::vector<std::string> operands;    // subcommand: none; name_and_command: NAME or nothing
  std::vector<std::string> command;     // byte for byte; flock: all words after the options
  bool name_after_double_dash = false;  // and no second one follows it
  std::size_t used = 0;                 // how many words were looked at: for `subcommand` all before its name
  bool has_double_dash = false;         // a `--` ended the options

  // Whether it ended at --help or --version.
  bool asks_about_klock() const {
    return !options.empty() && options.back().option->trait == Trait::ends_line;
  }
};

// Decides which words are ours by the rules of `syntax`, and hands the options among them to CLI11. `-` alone
// is not an option. `--` ends the options. name_and_command: after NAME our own options are still ours; the
// first other word, or everything after the first `--`, is the command. A `--` before NAME ends the options
// for good: the word after NAME starts the command (one more `--` there is skipped). What comes after --help
// or --version is not looked at. Pure. Errors (usage): an unknown option, with advice; a value that is
// missing or not wanted.
Result<ParsedWords> parse_words(const Syntax& syntax, std::span<const std::string> words);

}  // namespace klock
