// SPDX-License-Identifier: MIT
#include "cli/completion.hpp"

#include "cli/completion_scripts.hpp"
#include "cli/options.hpp"
#include "util/text/join.hpp"

namespace klock {
namespace {

constexpr std::string_view k_before_subcommand = "klock";

std::string_view word_for(Offer offer) {
  switch (offer) {
    case Offer::choices:
      return "choices";
    case Offer::beginnings:
      return "beginnings";
    case Offer::files:
      return "files";
    case Offer::locks:
      return "locks";
    case Offer::processes:
      return "processes";
    case Offer::shell_command:
      return "shell_command";
    case Offer::command:
      return "command";
    case Offer::nothing:
      break;
  }
  return "nothing";
}

std::string_view word_for(Trait trait) {
  switch (trait) {
    case Trait::repeats:
      return "repeats";
    case Trait::ends_line:
      return "ends_line";
    case Trait::finds_locks:
      return "finds_locks";
    case Trait::is_the_command:
      return "is_the_command";
    case Trait::none:
      break;
  }
  return {};
}

struct TableRow {
  std::string_view kind;
  std::string_view where;
  std::string_view names;
  const ValueForm* value = nullptr;
  Trait trait = Trait::none;
  std::string_view rivals = {};
  std::string_view help = {};
};

std::string line_of(const TableRow& row) {
  const ValueForm& value = row.value ? *row.value : k_switch;
  const std::string_view offer = row.value ? word_for(value.offer) : "";
  const std::string choices = join(items_of(value.choices), " ");
  std::vector<std::string_view> fields{row.kind, row.where,           row.names,  offer,   value.noun,
                                       choices,  word_for(row.trait), row.rivals, row.help};
  for (std::string_view& field : fields)
    if (field.empty()) field = "-";  // the shell's `read` would skip an empty field between two tabs
  return join(fields, "\t") + '\n';
}

std::string names_of(const Option& option) {
  const bool has_both = option.letter != 0 && !option.name.empty();
  return has_both ? std::string{'-', option.letter, ' '} + option.written() : option.written();
}

std::string rivals_of(const Option& option) {
  std::string names;
  for (const Option* other : all_options())
    if (other != &option && !option.one_of.empty() && other->one_of == option.one_of)
      names.append(names.empty() ? "" : " ").append(names_of(*other));
  return names;
}

std::string where_offered(const Option& option, const OptionUse& use) {
  if (use_in(*find_syntax({}), option) != &use) return join(items_of(use.subcommands), " ");
  if (!option.offered_in.empty()) return join(items_of(option.offered_in), " ");
  std::string everywhere(k_before_subcommand);
  for (const Syntax& syntax : subcommands()) everywhere.append(" ").append(syntax.command);
  return everywhere;
}

std::string completion_table() {
  std::string table;
  for (const Syntax& syntax : subcommands()) {
    table += line_of({.kind = "subcommand",
                      .where = k_before_subcommand,
                      .names = syntax.command,
                      .help = syntax.summary});
    int number = 0;
    for (const ValueForm& operand : syntax.operands)
      table += line_of({.kind = "operand",
                        .where = syntax.command,
                        .names = syntax.operand_repeats ? "*" : std::to_string(++number),
                        .value = &operand});
  }
  for (const Option* option : all_options())
    for (const OptionUse& use : option->uses)
      table += line_of({.kind = "option",
                        .where = where_offered(*option, use),
                        .names = names_of(*option),
                        .value = option->is_switch() ? nullptr : &option->value,
                        .trait = option->trait,
                        .rivals = rivals_of(*option),
                        .help = use.alone.empty() ? option->help(use) : std::string(use.alone)});
  return table;
}

}  // namespace

Result<std::string> completion_text(std::string_view word) {
  if (word == "bash") return std::string(k_bash_completion);
  if (word == "zsh") return std::string(k_zsh_completion);
  if (word == "fish") return std::string(k_fish_completion);
  if (word == "table") return completion_table();
  return failure(ErrorKind::usage, "no completion for '" + std::string(word) + "': bash, zsh or fish");
}

}  // namespace klock
