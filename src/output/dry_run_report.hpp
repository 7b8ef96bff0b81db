// SPDX-License-Identifier: MIT
// What --dry-run prints, as text and as the JSON of klock-json(5). Both are safe for terminals, and end in a
// newline.
#pragma once

#include "lease/lock_state.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// What a real run would do first. `unknown`: the store would accept the run, but does not show its lock.
struct Forecast {
  enum class Action { run, wait, give_up, skip, fail, unknown } action = Action::run;
  std::string reason = {};  // what others have written is escaped already
};

// Appends `more`, which may be empty, to the reason.
void add_reason(Forecast& forecast, const std::string& more);

struct DryRunReport {
  struct Lock {
    LockName name;
    std::optional<Occupancy> state = {};  // nullopt: the store has not told
  };

  std::string store;        // for JSON
  std::string shown_store;  // for the text
  std::string source;       // the option, variable or file that names the store; empty: the default
  bool host_only = false;
  std::vector<Lock> locks;
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;
  std::optional<Milliseconds> ttl;  // nullopt: the store has no leases
  Milliseconds survives{};          // the longest outage that a job survives
  std::string lease;                // both times in words
  std::optional<std::string> once;
  std::optional<bool> completed;  // whether `once` has its mark; nullopt: the store has not told
  std::string program;            // without its arguments, which may be secrets
  std::optional<std::string> job, output;
  std::optional<Milliseconds> expect, min_hold;
  std::vector<std::string> unread_variables;
  std::vector<std::string> unread_files;
  Forecast forecast;
};

std::string dry_run_text(const DryRunReport& report);
std::string dry_run_json(const DryRunReport& report);

struct ItemFacts {
  std::string_view item;
  std::string name, state;
  std::string command;                  // "" is left out
  std::string once = {}, version = {};  // both are left out without `once`; an empty `version` becomes null
};
// For `klock each`: one element of the array, without a newline.
std::string item_json(const ItemFacts& facts);
// For `klock each --clear`.
std::string cleared_json(std::size_t cleared, std::size_t items);

}  // namespace klock
