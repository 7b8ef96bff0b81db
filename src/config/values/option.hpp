// SPDX-License-Identifier: MIT
// How an option is declared. Settings are in config/settings.def, the others in
// cli/options.cpp. A "list" here is one text, "run, acquire", so that the tables need no work at startup.
#pragma once

#include "config/values/short_list.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace klock {

std::vector<std::string_view> items_of(std::string_view list);
bool has_item(std::string_view list, std::string_view item);

// What a shell offers for a word.
enum class Offer {
  nothing,
  choices,
  beginnings,  // choices that are only the start of the word
  files,
  locks,
  processes,
  shell_command,
  command  // a program, and all words after it are its arguments
};

// How the configuration file writes a value. For a number a string will do too.
enum class TomlType { text, number, on_off };

// What a value looks like. The usual ones are in config/values/value_forms.hpp.
struct ValueForm {
  std::string_view name = {};  // in --help, "D"; empty: its choices, "stop|warn"
  std::string_view noun = {};  // when a shell asks for it, "duration"
  Offer offer = Offer::nothing;
  std::string_view choices = {};  // a list
  TomlType toml = TomlType::text;
  bool (*accepts)(std::string_view) = nullptr;  // nullptr: whatever can be read as the setting's type
  std::string_view expected = {};               // "'x' is not ..."; empty: its choices
  bool absolute = false;  // a path that is made absolute: a keeper changes its directory

  std::string placeholder() const;                   // `name`, or else the choices
  std::string refusal(std::string_view text) const;  // "'x' is not a duration"
};

inline constexpr ValueForm k_switch{.toml = TomlType::on_off, .expected = "1 or 0"};

// The headings of --help, in order.
enum class Heading {
  lock,
  waiting,
  once,
  lease,
  hold,
  command,
  reporting,
  output,
  listing,
  removing,
  safety,
  store,
  general
};

// Instead of a list of subcommands. With both, the option may come before the subcommand too.
inline constexpr std::string_view k_everywhere = "(all)";
inline constexpr std::string_view k_with_a_store = "(all that have a store)";

// A place after all numbered ones. Where places are equal, the order of the tables decides.
inline constexpr int k_at_the_end = 1000;

// How an option appears in some subcommands.
struct OptionUse {
  std::string_view subcommands;  // a list
  Heading heading;
  int place;                    // under that heading
  std::string_view help;        // one line; {} is the default
  std::string_view alone = {};  // for completions, if `help` needs the value's name or the line above
};

enum class Trait {
  none,
  repeats,        // every occurrence counts, not only the last
  ends_line,      // the rest of the command line is ignored
  finds_locks,    // a completion needs it to ask the right store for names
  is_the_command  // no other command may follow
};

// When -v shows a setting.
enum class Told { never, always, if_given };

struct Option {
  std::string_view name = {};  // without dashes, and the key in a file; empty: only a letter
  char letter = 0;
  ValueForm value = k_switch;

  // For settings only:
  std::string_view preset = {};    // the default, as a user would write it; empty: zero, off, none
  std::string_view if_none = {};   // what -v says for none
  const char* variable = nullptr;  // its environment variable; nullptr: none
  bool in_file = true;             // whether klock.toml may set it
  struct {
    std::string_view setting, value;
  } stands_for = {};  // a switch that is short for a value of another setting
  Told told = Told::if_given;
  int listed = k_at_the_end;       // its place in -v, and among the variables in --help
  std::string_view also_for = {};  // a list of subcommands that use it, but have no such option

  Trait trait = Trait::none;
  std::string_view one_of = {};      // a group of options; completions offer only one of a group
  std::string_view offered_in = {};  // a list, if it means something in only some of its subcommands
  ShortList<OptionUse, 3> uses = {};

  bool is_switch() const { return value.toml == TomlType::on_off; }
  std::string written() const;                   // "--ttl", or "-c" for one without a long name
  std::string help(const OptionUse& use) const;  // with the default in it
};

// `text` with `part` for its {}, if it has one.
std::string filled(std::string_view text, std::string_view part);

// `text` for a message: its first 200 bytes, and "..." if there are more.
std::string excerpt(std::string_view text);

}  // namespace klock
