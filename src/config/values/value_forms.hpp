// SPDX-License-Identifier: MIT
// The kinds of values that options have.
#pragma once

#include "config/values/option.hpp"

#include <string_view>

namespace klock {

bool is_not_empty(std::string_view text);
bool is_exit_status(std::string_view text);
bool is_group_name(std::string_view text);
bool is_key_prefix(std::string_view text);
bool is_server_name(std::string_view text);     // a host name or address, as in a TLS certificate
bool looks_like_signal(std::string_view text);  // checks only the form; supervise/ knows which signals exist

constexpr ValueForm a_text(std::string_view name, std::string_view noun,
                           bool (*accepts)(std::string_view) = nullptr, std::string_view expected = {}) {
  return {.name = name, .noun = noun, .accepts = accepts, .expected = expected};
}

constexpr ValueForm a_number(std::string_view expected = "a number") {
  return {.name = "N", .noun = "number", .toml = TomlType::number, .expected = expected};
}

constexpr ValueForm a_choice(std::string_view choices, std::string_view name = {},
                             std::string_view noun = "what") {
  return {.name = name, .noun = noun, .offer = Offer::choices, .choices = choices};
}

constexpr ValueForm a_file(std::string_view name = "FILE", std::string_view expected = "a file name") {
  return {.name = name, .noun = "file", .offer = Offer::files, .accepts = is_not_empty, .expected = expected};
}

constexpr ValueForm made_absolute(ValueForm file) {
  file.absolute = true;
  return file;
}

constexpr ValueForm a_duration() {
  return {.name = "D",
          .noun = "duration",
          .toml = TomlType::number,
          .expected = "a duration (500ms, 15s, 2m, 1.5h, 1h30m, 1d; at most 365d)"};
}

constexpr ValueForm a_mark_life() {
  ValueForm life = a_duration();
  life.expected = "a duration (15m, 1.5h, 1h30m, 30d, 10y; at most 3653d)";
  life.longest = k_longest_mark_life;
  return life;
}

constexpr ValueForm a_time() {
  return {.name = "TIME",
          .noun = "time",
          .offer = Offer::choices,
          .choices = "today, yesterday",
          .expected = "a time (22:00, yesterday, 2026-12-23, '2026-12-23 22:00:05') or a duration (1h30m)"};
}

constexpr ValueForm an_exit_status() {
  return {.name = "N",
          .noun = "status (0-255)",
          .toml = TomlType::number,
          .accepts = is_exit_status,
          .expected = "an exit status from 0 to 255"};
}

constexpr ValueForm a_signal() {
  return {.name = "SIG",
          .noun = "signal",
          .offer = Offer::choices,
          .choices = "TERM, INT, QUIT, HUP, USR1, USR2, KILL",
          .toml = TomlType::number,
          .accepts = looks_like_signal,
          .expected = "a signal (USR1, SIGUSR1 or a number)"};
}

constexpr ValueForm a_store_url() {
  return {.name = "URL",
          .noun = "store URL",
          .offer = Offer::beginnings,
          .choices =
              "local:, redis://, rediss://, unix://, redis-sentinel://, rediss-sentinel://, "
              "redis-cluster://, rediss-cluster://, redlock://, redlocks://, postgres://"};
}

constexpr ValueForm a_lock(std::string_view noun = "lock name") {
  return {.name = "NAME", .noun = noun, .offer = Offer::locks};
}

constexpr ValueForm a_shell_command(std::string_view name) {
  return {.name = name, .noun = "shell command", .offer = Offer::shell_command};
}

}  // namespace klock
