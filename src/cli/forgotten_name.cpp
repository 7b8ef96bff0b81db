// SPDX-License-Identifier: MIT
#include "cli/forgotten_name.hpp"

#include "cli/given.hpp"
#include "config/values/duration.hpp"
#include "config/values/stray_character.hpp"
#include "output/message.hpp"
#include "util/environment.hpp"
#include "util/files/base_name.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <sys/stat.h>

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

bool is_interpreter(std::string_view name) {
  std::string_view program = without_bin_directory(name);
  // A version has a dot, as in python3.11, whereas node1 is a likely name.
  if (program.find('.') != program.npos)
    program = program.substr(0, program.find_last_not_of("0123456789.") + 1);
  return has_item("python, python3, perl, ruby, node, php, java", program);
}

// Whether `name` contains a '/' and names an executable file, such as "./job.sh". A lock file is not
// executable.
bool is_script(const std::string& name) {
  struct stat info {};
  return name.find('/') != std::string::npos && stat(name.c_str(), &info) == 0 && S_ISREG(info.st_mode) &&
         (info.st_mode & S_IXUSR) != 0;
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

// Whether the command is like `sync -- ./sync.sh`: a lock's name, and then the real command.
bool follows_a_stray_word(const ParsedWords& words) {
  const std::vector<std::string>& command = words.command;
  // sync(1) would accept the script as a file to flush.
  if (!words.has_double_dash && command.size() > 1 && command[0] == "sync" && is_script(command[1]))
    return true;
  if (!words.has_word_before_double_dash()) return false;
  const std::string_view program = base_name(command[0]);
  if (is_wrapper(program) || is_interpreter(program) || has_item("tini, dumb-init, shellcheck", program))
    return false;
  const std::string& name = words.operands.front();
  return is_amount(name) || (program == command[0] && is_script(command[2]));
}

// Whether the line ends like `--nonblock true ./job.sh`.
bool follows_a_switch(const ParsedWords& words) {
  if (words.options.empty() || !words.options.back().option->is_switch()) return false;
  if (words.has_word_before_double_dash()) return has_item("true, false, yes", words.command[0]);
  return !words.has_double_dash && words.command.size() > 1 && has_item("true, false", words.command[0]);
}

// Whether the line is like `-s 2 ./job.sh`, where -s is meant as --slots.
bool is_count_of_slots(const ParsedWords& words) {
  const std::string& name = words.operands.front();
  return !words.has_double_dash && !words.has_option_after_operand && !words.options.empty() &&
         words.options.back().written() == "-s" && name.size() == 1 && to_number<unsigned>(name);
}

// Whether the line is like `bash ./job.sh`: the name is a program, and the command is its script.
bool is_program_and_script(const ParsedWords& words) {
  const std::string& name = words.operands.front();
  if (words.has_double_dash || words.command.empty() || !(is_wrapper(name) || is_interpreter(name)))
    return false;
  return is_script(words.command.front());
}

bool is_in_path(const std::string& name) {
  return std::ranges::any_of(split_at(variable_text("PATH"), ':'),
                             [&](const std::string& directory) { return is_script(directory + "/" + name); });
}

// Whether the name is really the start of the command: `DRY_RUN=1 ./job.sh`, `./manage.py migrate` or
// `rclone sync a b`. Most subcommands are no programs, and so fail anyway. sync(1) and test(1) would succeed.
bool begins_the_command(const ParsedWords& words) {
  const std::string& name = words.operands.front();
  if (words.has_double_dash || words.command.empty() || name == words.command.front()) return false;
  if (is_assignment(name)) return name.find_first_of("abcdefghijklmnopqrstuvwxyz") > name.find('=');
  if (name.starts_with("./")) return is_script(name);
  if (has_item("nice, ionice, nohup, setsid, chronic", without_bin_directory(name)))
    return !words.has_option_after_operand;
  return has_item("sync, test", words.command.front()) && (is_in_path(name) || is_script(name));
}

// Whether the line is like `bash -c STRING`, where our own -c has taken the option of the program, so that
// another interpreter gets the string. `sh -c STRING` is a supported line that runs what it says.
bool has_its_own_c(const ParsedWords& words) {
  const std::string& name = words.operands.front();
  const auto text = value_of(words, {}, 'c');
  if (!text || words.has_double_dash || text->starts_with(name + " ") || text == name) return false;
  return has_item("bash, ksh, zsh, fish, python, python3, psql", without_bin_directory(name)) ||
         (name.starts_with("./") && is_script(name));
}

// Whether the line is like `-c ./job.sh -n`, where we have taken an option of the script.
bool lacks_quotes(const ParsedWords& words) {
  const GivenOption* const c = find_given(words, {}, 'c');
  return c != nullptr && c != &words.options.back() && !words.has_double_dash && is_script(c->value);
}

// `--quiet true ./job.sh` must not silence the warning about itself.
bool is_quiet(const ParsedWords& words) {
  return is_given(words, "quiet") &&
         !(words.options.back().written() == "--quiet" && follows_a_switch(words));
}

// Says why the name or the command is almost surely not the one that was meant, or returns "".
std::string slip_in_name(const ParsedWords& words) {
  const std::string& name = words.operands.front();
  const std::string taken = "'" + name + "' was taken as the lock's name";
  if (begins_with_typographic_dash(name))
    return taken + ", as its dash is a typographic one; retype the option";
  if (is_count_of_slots(words)) return taken + ", and -s as --shared; write --slots or --shared in full";
  if (follows_a_switch(words) && !is_amount(name))
    return "'" + words.command.front() + "' was taken as the command; a switch takes no value";
  if (has_its_own_c(words))
    return taken + ", and -c as klock's option; if that is right, end the line with '--'";
  if (lacks_quotes(words))
    return words.options.back().written() +
           " was taken as klock's option; quote the whole command, or put -c last";
  if (!follows_a_stray_word(words) && !is_program_and_script(words) && !begins_the_command(words)) return {};
  return taken + ", and '" + words.command.front() + "' as the command; if that is right, put '--' before it";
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

std::string no_name_given(const std::string& name) {
  return "no name given? '" + name + "' was taken as the lock's name; write 'klock run NAME -- " + name +
         " ...', or 'klock run " + name + " -- COMMAND' if that is the name";
}

Status check_name_is_given(const ParsedWords& words) {
  const std::string& name = words.operands.front();
  if (!words.has_double_dash && (changes_user(name) || (begins_with_argument(words) && is_wrapper(name))))
    return usage_error(no_name_given(name));
  // This catches `klock run $UNSET -- sudo job`. It only warns, because a name after `--` is valid syntax.
  if (words.name_after_double_dash && (is_wrapper(name) || is_interpreter(name) || is_script(name)))
    Messenger(0).usage(no_name_given(name));
  else if (const std::string slip = slip_in_name(words); !slip.empty() && !is_quiet(words))
    Messenger(0).tell("warning: " + slip);
  return {};
}

}  // namespace klock
