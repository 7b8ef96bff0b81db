// SPDX-License-Identifier: MIT
#include "cli/app.hpp"

#include <CLI/App.hpp>
#include <CLI/Config.hpp>
#include <CLI/Formatter.hpp>

#include <map>

namespace klock {
namespace {

// Registers one of our options with CLI11.
CLI::Option* add(CLI::App& app, const Option& option) {
  std::string names = option.letter != 0 ? std::string{'-', option.letter} : std::string();
  if (!option.name.empty()) names.append(names.empty() ? "--" : ",--").append(option.name);
  return option.is_switch() ? app.add_flag(names) : app.add_option(names);
}

// Whether `word` could contain `option`, judging only by its name or letter. Only such options are registered
// with CLI11: it compares each new option with all earlier ones, which slows down klock's start.
bool may_be_in(std::string_view word, const Option& option) {
  if (word.starts_with("--")) return !option.name.empty() && word.substr(2).starts_with(option.name);
  return option.letter != 0 && word.find(option.letter) != std::string_view::npos;
}

// CLI11 gets this placeholder instead of the next word, because it would parse the real word even if no
// option takes it as a value. No real word contains a NUL, so the placeholder is unmistakable.
constexpr std::string_view k_next_word("\0", 1);

// The options that CLI11 finds in `word`, up to the first option that it does not know.
std::vector<GivenOption> options_in(const Syntax& syntax, const std::string& word) {
  CLI::App app;
  app.set_help_flag();
  app.allow_extras();
  std::map<const CLI::Option*, const Option*> ours;
  for (const Option* option : all_options())
    if (may_be_in(word, *option) && use_in(syntax, *option)) ours[add(app, *option)] = option;
  app.parse(std::vector<std::string>{std::string(k_next_word), word});  // CLI11 reads from the back
  std::vector<GivenOption> found;
  for (const CLI::Option* parsed : app.parse_order()) {
    const Option* const option = ours.at(parsed);
    found.push_back(
        {option, option->is_switch() ? std::string() : parsed->results().back(), !word.starts_with("--")});
  }
  return found;
}

// Corrects CLI11's result for a long option. CLI11 accepts a value for a switch, and takes the next word as
// the value of `--name=`; klock refuses the former, and reads the latter as an empty value.
Status correct_long_option(const std::string& word, OptionWord& parsed) {
  const std::size_t equals = word.find('=');
  if (parsed.options.empty()) {
    parsed.unknown = word.substr(0, equals);
  } else if (equals != std::string::npos) {
    GivenOption& given = parsed.options.front();
    if (given.option->is_switch()) return failure(ErrorKind::usage, given.written() + " takes no value");
    if (given.value == k_next_word) given.value.clear();
  }
  return {};
}

// Corrects CLI11's result for a group of letters. CLI11 keeps parsing after -h, and reads `-n-wait` as `-n
// --wait`; klock stops at -h, and reports the inner dash as an unknown option.
void correct_letters(std::string_view letters, OptionWord& parsed) {
  for (std::size_t i = 0; i < letters.size(); ++i) {
    if (i == parsed.options.size() || letters[i] == '-') {
      parsed.unknown = {'-', letters[i]};
      return;
    }
    const Option& option = *parsed.options[i].option;
    if (!option.is_switch() || option.trait == Trait::ends_line) {
      parsed.options.resize(i + 1);
      return;
    }
  }
}

}  // namespace

Result<OptionWord> parse_option_word(const Syntax& syntax, const std::string& word, const std::string* next) {
  OptionWord parsed;
  parsed.options = options_in(syntax, word);
  if (word.starts_with("--"))
    KLOCK_CHECK(correct_long_option(word, parsed));
  else
    correct_letters(std::string_view(word).substr(1), parsed);
  if (!parsed.unknown.empty() || parsed.options.back().value != k_next_word) return parsed;
  GivenOption& last = parsed.options.back();
  if (!next)
    return failure(ErrorKind::usage, last.written() + " needs a value: " + last.option->written() + " " +
                                         last.option->value.placeholder());
  last.value = *next;
  parsed.took_next = true;
  return parsed;
}

}  // namespace klock
