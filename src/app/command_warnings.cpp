// SPDX-License-Identifier: MIT
#include "app/command_warnings.hpp"

#include "config/values/option.hpp"
#include "output/message.hpp"
#include "util/environment.hpp"
#include "util/files/base_name.hpp"
#include "util/text/join.hpp"
#include "util/text/split.hpp"

#include <fnmatch.h>
#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

// Whether the shell finds no command in `text`, and so succeeds: the text is only a variable that it lacks.
bool is_missing_variable(std::string text) {
  if (!text.starts_with('$')) return false;
  text = text.starts_with("${") && text.ends_with('}') ? text.substr(2, text.size() - 3) : text.substr(1);
  return fnmatch("*[!A-Za-z0-9_]*", text.c_str(), 0) != 0 && !text.starts_with("KLOCK_") &&
         variable_text(text.c_str()).empty();
}

// Whether the last command of `check` is like `test -f $FILE` or `[ "$A" = "$B" ]`, and the variables are
// empty, here or in the caller's shell. test(1) takes an operator without an operand for a string, and
// succeeds.
bool lacks_operands(const std::string& check) {
  const std::size_t last = check.starts_with("cd ") ? check.find("&& ") : check.npos;
  std::vector<std::string> words = split_at(last == check.npos ? check : check.substr(last + 3), ' ');
  if (words.empty() || !has_item("test, [", words.front())) return false;
  if (words.back() == "]") words.pop_back();
  const bool compares = std::ranges::count(words, "=") == 1;
  std::erase_if(words, [&](const std::string& word) {
    const bool is_quoted = compares && word.size() > 2 && word.starts_with('"') && word.ends_with('"');
    return is_missing_variable(is_quoted ? word.substr(1, word.size() - 2) : word);
  });
  return words.size() == 2 && has_item("=, -d, -e, -f, -n, -r, -s", words[1]);
}

std::string command_text(const RunRequest& request) {
  return request.shell_command.value_or(join(request.command, " "));
}

// The words from the pattern on, if `check` is a `pgrep -f` or a `ps aux | grep` of whole command lines.
std::vector<std::string> search_in_command_lines(const std::string& check) {
  const std::size_t end = check.find('>');
  if (check.find_first_of("^$;") != check.npos || check.find("&&") != check.npos ||
      check.find("||") != check.npos || check.find('|', end) != check.npos)
    return {};
  const std::vector<std::string> commands = split_at(check.substr(0, end), '|');
  if (commands.empty() || commands.size() > 2) return {};
  const std::vector<std::string> words = split_at(commands.back(), ' ');
  if (words.size() < 2) return {};
  const auto from = [&](int first) { return std::vector(words.begin() + first, words.end()); };
  if (commands.size() == 1 && words[0] == "pgrep" && has_item("-f, -af, -fa, -fl, --full", words[1]))
    return from(2);
  const std::string lister = join(split_at(commands.front(), ' '), " ");
  if (words[0] != "grep" || !has_item("ps ax, ps aux, ps auxww, ps -ef, ps -eo args", lister)) return {};
  return from(words[1] == "-q" ? 2 : 1);
}

// Whether the check of --unless finds klock, whose own command line contains the check and the command. A
// pattern such as `[j]ob` avoids only the check.
bool check_finds_klock(const RunRequest& request) {
  const std::vector<std::string> words = search_in_command_lines(request.unless.value_or(""));
  if (words.empty() || words[0].starts_with('-')) return false;
  std::string pattern = words[0];
  if (pattern.find('[') == pattern.npos) return true;
  std::erase_if(pattern,
                [](char one) { return std::string_view("[]'\"").find(one) != std::string_view::npos; });
  return words.size() == 1 && command_text(request).find(pattern) != pattern.npos;
}

// Whether the item's variable is a whole argument or an option's value, which no shell will expand.
bool has_literal_item(const std::vector<std::string>& command) {
  return std::ranges::any_of(command, [](const std::string& word) {
    return word.find(' ') == word.npos &&
           has_item("$KLOCK_ITEM, ${KLOCK_ITEM}", word.substr(word.find('=') + 1));
  });
}

// Whether the command begins with an empty assignment, as is left of "GPU=$KLOCK_ITEM ./job" in double
// quotes.
bool has_lost_item(const RunRequest& request) {
  const std::string text = command_text(request);
  const std::vector<std::string> words = split_at(text, ' ');
  const std::size_t first = !words.empty() && words.front() == "env" ? 1 : 0;
  return words.size() > first && words[first].ends_with('=') && text.find("KLOCK_") == text.npos;
}

// systemd and a container's list of words pass `&&` on as an argument. In a shell it was quoted on purpose.
bool has_unread_operator(const std::vector<std::string>& command) {
  const auto has = [&](std::string_view words) {
    return std::ranges::any_of(command,
                               [&](const std::string& word) { return has_item(words, base_name(word)); });
  };
  return has("&&, ||") && !has("sh, bash, ssh, watch, awk") &&
         (getpid() == 1 || variable_text("SYSTEMD_EXEC_PID") == std::to_string(getpid()));
}

}  // namespace

void warn_of_slips_in_commands(const RunRequest& request, const Context& context) {
  const auto warn = [&](const std::string& what, const std::string& hint) {
    context.say.tell(about(request.name, "warning: " + what, {}, hint));
  };
  if (!request.items.empty() && has_lost_item(request))
    warn("the command sets a variable to nothing, and does not use $KLOCK_ITEM",
         "has the calling shell expanded it? Give -c a text in single quotes");
  if (!request.items.empty() && has_literal_item(request.command))
    warn("the command gets '$KLOCK_ITEM' as it stands, and not the item",
         "give the command to a shell, with -c");
  if (has_unread_operator(request.command))
    warn("no shell reads the command, so its && or || is only an argument",
         "give the command to a shell, with -c");
  if (request.shell_command == "")
    warn(request.once ? "the command of -c is empty, but --once will mark it as done"
                      : "the command of -c is empty",
         "is a variable empty?");
  for (const auto& text : {request.shell_command, request.unless})
    if (text && is_missing_variable(*text))
      warn("the command '" + *text + "' is an empty variable, and so always succeeds", "export the variable");
  if (lacks_operands(request.unless.value_or("")))
    warn("an operand is an empty variable, so the check of --unless always succeeds",
         "set and export the variable");
  if (check_finds_klock(request))
    warn("the check of --unless also finds klock's own command line, and so always succeeds",
         "use pgrep -x, or pgrep -f with a pattern that begins with ^");
}

}  // namespace klock
