// SPDX-License-Identifier: MIT
// The types with which options are declared: settings in config/settings.def, other options in
// cli/options.cpp. A "list" here is one comma-separated text, such as "run, acquire", so that the tables need
// no work at startup.
#pragma once

#include "config/values/duration.hpp"
#include "config/values/short_list.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace klock {

std::vector<std::string_view> items_of(std::string_view list);
bool has_item(std::string_view list, std::string_view item);

// What shell completion offers for a word.
enum class Offer {
  nothing,
  choices,
  beginnings,  // like `choices`, but each is only the start of the word, such as "redis://"
  files,
  locks,
  processes,
  shell_command,
  command  // a program's name; all words after it are that program's arguments
};

// The TOML type of a value in the configuration file. A number may also be written as a string.
enum class TomlType { text, number, on_off };

// Describes the value that an option takes. The common forms are in config/values/value_forms.hpp.
struct ValueForm {
  // The placeholder in --help, such as "D". If it is empty, --help shows the choices, such as "stop|warn".
  std::string_view name = {};
  std::string_view noun = {};  // what shell completion calls the value, such as "duration"
  Offer offer = Offer::nothing;
  std::string_view choices = {};  // a comma-separated list
  TomlType toml = TomlType::text;
  bool (*accepts)(std::string_view) = nullptr;  // nullptr: accept any text that parses as the setting's type
  // What a valid value is, for the error "'x' is not EXPECTED". If it is empty, the error lists the choices.
  std::string_view expected = {};
  bool absolute = false;  // make the path absolute, because a keeper changes its working directory
  Duration longest = k_longest_duration;  // for a setting that is a duration

  std::string placeholder() const;                   // returns `name`, or the choices if `name` is empty
  std::string refusal(std::string_view text) const;  // the error text, such as "'x' is not a duration"
};

inline constexpr ValueForm k_switch{.toml = TomlType::on_off, .expected = "true, false, 1 or 0"};

// The headings of --help, in order.
enum class Heading {
  lock,
  items,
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

// k_everywhere and k_with_a_store can stand in OptionUse::subcommands in place of a list. An option that uses
// either of them may also come before the subcommand on the command line.
inline constexpr std::string_view k_everywhere = "(all)";
inline constexpr std::string_view k_with_a_store = "(all that have a store)";

// A display position after all numbered positions. Options with equal positions keep the order of their
// tables.
inline constexpr int k_at_the_end = 1000;

// Names subcommands that have an option, and says how their --help shows the option.
struct OptionUse {
  std::string_view subcommands;  // a comma-separated list
  Heading heading;
  int place;                    // the option's position under the heading
  std::string_view help;        // without line breaks; {} is replaced by the default value
  std::string_view alone = {};  // if not empty, completion shows this text instead of `help`
};

enum class Trait {
  none,
  repeats,    // every occurrence counts, not only the last
  ends_line,  // the rest of the command line is ignored, as after --help
  // The option says which store or prefix to use, or how to reach the store. Completion passes it on when it
  // looks up lock names. So do the commands that messages offer, and the places of holds.
  finds_locks,
  is_the_command  // the option's value is the command (-c), so no other command may follow
};

struct Option {
  std::string_view name = {};  // the long name without dashes, also the key in a file; empty: only a letter
  char letter = 0;
  ValueForm value = k_switch;

  // For settings only:
  std::string_view preset = {};    // the default, as a user would write it; empty: zero, off or no value
  const char* variable = nullptr;  // its environment variable; nullptr: none
  bool in_file = true;             // whether klock.toml may set it
  struct {
    std::string_view setting, value;
  } stands_for = {};          // for a switch that is short for a value of another setting: -n for wait = 0
  bool is_shown = true;       // by -v, unless it has its default
  int listed = k_at_the_end;  // the position in the output of -v, and among the variables in --help
  std::string_view also_for = {};       // subcommands that use the setting, but have no flag for it
  std::string_view flag_only_for = {};  // subcommands that have its flag, but ignore its key and variable

  Trait trait = Trait::none;
  std::string_view one_of = {};  // a group's name; once one option of it is typed, completion omits the rest
  // For a common option: if not empty, --help and completion offer the option only in these subcommands.
  std::string_view offered_in = {};
  ShortList<OptionUse, 3> uses = {};

  bool is_switch() const { return value.toml == TomlType::on_off; }
  std::string written() const;                   // "--ttl", or "-c" for an option without a long name
  std::string help(const OptionUse& use) const;  // use.help, with the default value filled in
};

// Returns `text` with its first "{}", if there is any, replaced by `part`.
std::string filled(std::string_view text, std::string_view part);

// Shortens `text` for a message: returns at most its first 200 bytes, followed by "..." if there are more.
std::string excerpt(std::string_view text);

}  // namespace klock
