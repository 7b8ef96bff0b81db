// SPDX-License-Identifier: MIT
// Splits a command line into options, operands and the command to run.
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
  std::vector<GivenOption> options;   // in the order given
  std::vector<std::string> operands;  // empty for klock itself and for `flock`; at most NAME for `run`
  std::vector<std::string> command;   // the command as typed; for `klock flock`, all words after the options
  // How many words were parsed. With Words::subcommand this is the index of the subcommand's name.
  std::size_t used = 0;
  bool has_double_dash = false;  // a `--` ended the options

  // Whether parsing has stopped at --help or --version.
  bool asks_about_klock() const {
    return !options.empty() && options.back().option->trait == Trait::ends_line;
  }
};

// Splits `words` by the rules of `syntax`, and has CLI11 parse the options. `-` alone is not an option, and
// `--` ends the options. Words after --help or --version are ignored. Does no I/O.
//
// With Words::name_and_command, klock's options may also follow NAME. The command begins at the first word
// after NAME that is not an option, or after the first `--`. If `--` comes before NAME, the command begins
// directly after NAME (a second `--` there is skipped).
//
// Errors (usage): an unknown option, with advice; a value that is missing or not wanted.
Result<ParsedWords> parse_words(const Syntax& syntax, std::span<const std::string> words);

}  // namespace klock
