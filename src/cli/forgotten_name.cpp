// SPDX-License-Identifier: MIT
#include "cli/forgotten_name.hpp"

#include "cli/given.hpp"
#include "config/values/duration.hpp"

#include <algorithm>
#include <cctype>

namespace klock {
namespace {

// Strips a bin or sbin directory: "/usr/bin/sudo" becomes "sudo". "/var/lock/sudo" is an ordinary lock name
// and stays unchanged.
std::string_view without_bin_directory(std::string_view name) {
  const std::string_view directory = name.substr(0, name.rfind('/') + 1);
  const bool is_bin =
      name.starts_with('/') && (directory.ends_with("/bin/") || directory.ends_with("/sbin/"));
  return is_bin ? name.substr(directory.size()) : name;
}

bool changes_user(std::string_view name) {
  const std::string_view program = without_bin_directory(name);
  return program == "sudo" || program == "su" || program == "doas";
}

// Whether `word` is a number or a duration, such as the "5m" of `timeout 5m job`.
bool is_amount(std::string_view word) {
  return parse_duration(word).has_value();
}

bool is_assignment(std::string_view word) {
  const std::string_view variable = word.substr(0, word.find('='));
  return !variable.empty() && variable.size() < word.size() &&
         std::all_of(variable.begin(), variable.end(),
                     [](unsigned char c) { return std::isalnum(c) != 0 || c == '_'; });
}

// Whether the command begins with what looks like a wrapper's argument: a number, a duration or VAR=value. In
// `klock run ionice -c 3 job`, klock's own -c has taken that argument, so the value of -c is checked too.
bool begins_with_argument(const ParsedWords& words) {
  if (words.command.empty()) return false;
  const std::string& first = words.command.front();
  return is_amount(first) || is_assignment(first) || is_amount(value_of(words, {}, 'c').value_or(""));
}

}  // namespace

bool is_wrapper(std::string_view name) {
  return changes_user(name) ||
         has_item(
             "sh, bash, dash, ash, ksh, zsh, fish, env, nice, ionice, timeout, time, nohup, setsid, stdbuf, "
             "chrt, taskset, chroot, runuser, setpriv, pkexec, prlimit, unshare, nsenter, systemd-run, "
             "xargs, chronic, flock, exec, ssh",
             without_bin_directory(name));
}

std::string no_name_given(const Syntax& syntax, const std::string& name) {
  const std::string klock = "klock " + std::string(syntax.command) + " ";
  return "no name given? '" + name + "' was taken as the lock's name; write '" + klock + "NAME -- " + name +
         " ...', or '" + klock + name + " -- COMMAND' if that is the name";
}

Status check_name_is_given(const ParsedWords& words) {
  const std::string& name = words.operands.front();
  if (!words.has_double_dash && (changes_user(name) || (begins_with_argument(words) && is_wrapper(name))))
    return usage_error(no_name_given(*words.syntax, name));
  return {};
}

}  // namespace klock
