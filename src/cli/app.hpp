// SPDX-License-Identifier: MIT
// What CLI11 does for us. Only app.cpp includes it: it takes long to compile.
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

  // As it was typed: "-w" or "--wait".
  std::string written() const { return by_letter ? std::string{'-', option->letter} : option->written(); }
};

struct OptionWord {
  std::vector<GivenOption> options;  // in the order given; none after --help or --version
  bool took_next = false;            // as the value of the last one
  std::string unknown;               // "--tt" or "-Z", if it has an option that `syntax` lacks
};

// Parses a word that begins with a dash and is neither `-` nor `--`: `--ttl`, `--ttl=5s`, `-w5`, `-nq`.
// `next` is the word after it, or nullptr. If the option needs a value, it takes `next`, whatever it looks
// like. One word at a time, because CLI11 neither stops at --help or at an unknown option nor tells which
// word it is at. Errors (usage): a value that is missing or not wanted.
Result<OptionWord> parse_option_word(const Syntax& syntax, const std::string& word, const std::string* next);

// What `--help` prints: usage, examples, own options by heading, the names of the common options, notes.
std::string help_text(const Syntax& syntax);

}  // namespace klock
