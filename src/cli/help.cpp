// SPDX-License-Identifier: MIT
#include "cli/help.hpp"

#include "cli/options.hpp"
#include "config/setting_table.hpp"
#include "config/values/value_forms.hpp"
#include "output/display_width.hpp"
#include "util/text/join.hpp"

#include <algorithm>
#include <cctype>
#include <map>
#include <utility>

namespace klock {
namespace {

constexpr std::size_t k_help_width = 80;

// The option's label in --help, such as "-w, --wait D".
std::string label_of(const Option& option) {
  std::string label = option.written();
  if (option.letter != 0 && !option.name.empty()) label.insert(0, {'-', option.letter, ',', ' '});
  return option.is_switch() ? label : label + ' ' + option.value.placeholder();
}

// A row of --help in two columns. `text` is wrapped, and begins on the next line after a long `label`.
std::string help_row(std::string_view label, std::string_view text) {
  constexpr std::size_t k_column = 30;
  std::string row = "  " + std::string(label);
  if (row.size() + 2 > k_column)
    row.append("\n").append(k_column, ' ');
  else
    row.resize(k_column, ' ');
  return row + join(wrapped(text, k_help_width - k_column), '\n' + std::string(k_column, ' ')) + '\n';
}

// Whether the help of a subcommand lists `option` by name only, because `klock --help` explains it. The
// exception is --json, which the subcommands that print JSON explain themselves.
bool is_only_named(const Syntax& syntax, const Option& option) {
  if (syntax.command.empty() || !use_in(*find_syntax({}), option)) return false;
  return option.name != "json" || !has_item(option.offered_in, syntax.command);
}

// Every subcommand parses the common options, but may refuse or ignore some of them.
bool applies_to(const Syntax& syntax, const Option& option) {
  return option.offered_in.empty() || has_item(option.offered_in, syntax.command) ||
         use_in(syntax, option) != use_in(*find_syntax({}), option);
}

std::string explained_options(const Syntax& syntax) {
  std::map<Heading, std::string> rows;
  for (const Option* option : options_of(syntax)) {
    if (is_only_named(syntax, *option)) continue;
    const OptionUse& use = *use_in(syntax, *option);
    const bool is_own_json = option->name == "json" && !syntax.command.empty();
    rows[is_own_json ? Heading::output : use.heading] +=
        help_row((option->letter == 0 ? "    " : "") + label_of(*option),
                 is_own_json ? std::string(use.alone) : option->help(use));
  }
  std::string text;
  for (const auto& [heading, lines] : rows) text.append("\n").append(title_of(heading)) += ":\n" + lines;
  return text;
}

std::string named_options(const Syntax& syntax) {
  std::string text;
  std::string line;
  for (const Option* option : options_of(syntax)) {
    if (!is_only_named(syntax, *option) || !applies_to(syntax, *option)) continue;
    const std::string label = "  " + label_of(*option);
    if (line.size() + label.size() > k_help_width) text += std::exchange(line, {}) + '\n';
    line += label;
  }
  return line.empty() ? line : "\nCommon options ('klock --help' explains them):\n" + text + line + '\n';
}

// The settings' environment variables, as many per line as fit.
std::string variable_lines() {
  std::string lines;
  std::string line;
  std::string remark = "  like the matching options";
  for (const std::string_view variable : setting_variables()) {
    if (line.size() + 2 + variable.size() + remark.size() > k_help_width) {
      lines += line + remark + '\n';
      line.clear();
      remark = "   the same";
    }
    line.append(line.empty() ? "  " : ", ").append(variable);
  }
  return lines + line + remark + '\n';
}

std::string as_sentence(std::string_view summary) {
  return static_cast<char>(std::toupper(summary.front())) + std::string(summary.substr(1)) + '.';
}

// The subcommands under their headings.
std::string subcommand_rows() {
  std::string text;
  for (const SubcommandGroup& group : subcommand_groups()) {
    text.append("\n").append(group.title) += ":\n";
    for (const std::string_view name : items_of(group.subcommands))
      text += help_row(name, find_syntax(name)->summary);
  }
  return text;
}

std::string note_on_durations(const Syntax& syntax) {
  const auto shows_duration = [&](const Option* option) {
    return option->value.name == a_duration().name && !is_only_named(syntax, *option);
  };
  if (std::ranges::none_of(options_of(syntax), shows_duration)) return {};
  return "\nD is a duration: 500ms, 15s, 2m, 1.5h, 1h30m, 1d; a bare number is seconds.\n";
}

}  // namespace

std::string help_text(const Syntax& syntax) {
  std::string text = "Usage: klock ";
  if (!syntax.command.empty()) text.append(syntax.command) += ' ';
  text.append(syntax.usage) += '\n';
  text += as_sentence(syntax.summary) + '\n';
  text.append("\nExamples:\n").append(syntax.examples);
  if (syntax.command.empty()) text += subcommand_rows();
  text += explained_options(syntax) + named_options(syntax) + note_on_durations(syntax);
  if (!syntax.notes.empty()) text.append("\n").append(syntax.notes);
  if (!syntax.environment.empty())
    text.append("\nEnvironment:\n").append(variable_lines()).append(syntax.environment);
  return text;
}

}  // namespace klock
