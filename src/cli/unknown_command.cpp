// SPDX-License-Identifier: MIT
#include "cli/unknown_command.hpp"

#include "cli/subcommands.hpp"
#include "cli/unknown_option.hpp"
#include "config/url/store_url.hpp"
#include "config/values/nearest.hpp"
#include "util/text/number.hpp"

namespace klock {
namespace {

struct CommandHabit {
  std::string_view typed;  // a comma-separated list of words that users try as subcommands
  std::string_view advice;
};

constexpr CommandHabit k_command_habits[] = {
    {"unlock, free, rm, remove, del, delete, clear, drop, reset",
     "'klock release NAME' ends your own hold, 'klock force-release NAME' somebody else's"},
    {"kill, break, steal, stop, cancel, force-unlock",
     "'klock force-release NAME' ends somebody else's hold"},
    {"lock, trylock, try, take, hold, set, create",
     "'klock run NAME COMMAND' holds a lock for a command, 'klock acquire NAME' for a shell script"},
    {"exec, do, with, start", "use 'klock run NAME COMMAND'"},
    {"sem, semaphore", "use 'klock run --slots N NAME COMMAND'"},
    {"ls, ps, locks, lslocks, keys, show, info, who, get, stat, state, inspect, describe",
     "'klock list' shows all locks, 'klock status NAME' who holds one"},
    {"top, monitor", "use 'klock watch'"},
    {"history, events, tail, journal", "use 'klock log'"},
    {"metrics, statistics", "use 'klock stats'"},
    {"extend, refresh, touch, keepalive", "use 'klock renew NAME'"},
    {"ping, test, health, diagnose", "'klock doctor' checks the store"},
    {"config, configuration, settings, init", "settings go into klock.toml: see 'man klock'"},
    {"store, stores, url, redis", "see 'man klock-stores'"},
    {"cookbook, examples", "see 'man klock-cookbook'"},
    {"protocol", "see 'man klock-protocol'"},
    {"version", "use 'klock --version'"}};

}  // namespace

std::string_view nearest_subcommand(std::string_view word) {
  std::vector<std::string_view> names;
  for (const Syntax& syntax : subcommands()) names.push_back(syntax.command);
  return nearest_word(word, names);
}

std::string unknown_command(std::span<const std::string> words) {
  const std::string& word = words.front();
  if (word.find("://") != std::string::npos)
    return "unknown command '" + redact_url(word) + "'; name the store with --url or KLOCK_URL";
  std::string text = "unknown command '" + word + "'";
  if (word.starts_with('/') || word.ends_with(".lock") || to_number<unsigned>(word))
    return text + "; use 'klock run NAME COMMAND', or 'klock flock " + word +
           " ...' for a line written for flock(1)";

  std::string advice;
  for (const CommandHabit& habit : k_command_habits)
    if (has_item(habit.typed, usual_spelling(word))) advice = "; " + std::string(habit.advice);
  if (const std::string_view close = nearest_subcommand(word); advice.empty() && !close.empty())
    advice = ", did you mean '" + std::string(close) + "'?";
  text += advice;
  if (words.size() == 1) return advice.empty() ? text + "; to run a command: klock run NAME COMMAND" : text;

  const std::string& next = words[1];
  if (advice.empty() && !next.empty() && find_syntax(next))
    return text + "; the subcommand comes first: klock " + next + " " + word;
  // The word may also be a lock name that only resembles a subcommand, as in `klock test ./job.sh`. If a
  // command seems to follow, suggest `klock run` as well.
  if (!advice.empty() && next != "--" && next.find('/') == std::string::npos) return text;
  return followed_by(text, "to run a command under this lock: klock run " + word + " COMMAND");
}

}  // namespace klock
