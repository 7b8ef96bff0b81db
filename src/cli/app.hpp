// SPDX-License-Identifier: MIT
// Parses single option words with the CLI11 library. Only app.cpp includes CLI11, because CLI11 takes long to
// compile.
#pragma once

#include "cli/options.hpp"
#include "util/result.hpp"

#include <string>
#include <vector>

namespace klock {

struct GivenOption {
  const Option* option;
  std::string value;  // empty for a switch
  bool by_letter = false;

  // The option as it was typed: "-w" or "--wait".
  std::string written() const { return by_letter ? std::string{'-', option->letter} : option->written(); }
};

struct OptionWord {
  std::vector<GivenOption> options;  // in the order given; letters after -h or -V are dropped
  bool took_next = false;            // the last option has taken the next word as its value
  std::string unknown;               // an option in the word that `syntax` lacks, such as "--tt" or "-Z"
};

// Parses a word that begins with a dash and is neither `-` nor `--`: `--ttl`, `--ttl=5s`, `-w5`, `-nq`.
// `next` is the following word, or nullptr. An option that needs a value takes `next`, whatever `next` looks
// like. CLI11 gets one word at a time, because it does not stop at --help or at an unknown option, and does
// not tell which word it has reached. Errors (usage): a value that is missing or not wanted.
Result<OptionWord> parse_option_word(const Syntax& syntax, const std::string& word, const std::string* next);

}  // namespace klock
