// SPDX-License-Identifier: MIT
#include "app/script/script_text.hpp"

#include "config/values/option.hpp"
#include "proc/process_kind.hpp"
#include "util/small_file.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>

namespace klock {
namespace {

bool is_one_command(std::string_view text) {
  return std::ranges::none_of(std::array{";", "&&", "& ", "\n"},
                              [&](const char* separator) { return text.find(separator) != text.npos; });
}

// The text of -c, or else of the script if that is a short regular file.
std::string commands_of(const ProcessFacts& shell) {
  constexpr off_t k_longest_script = 65536;
  const ShellCall call = call_of(shell);
  if (call.has('c')) return call.operand;
  const std::string path = call.operand.starts_with('/') ? call.operand : shell.path("cwd/") + call.operand;
  struct stat info {};
  if (stat(path.c_str(), &info) != 0 || !S_ISREG(info.st_mode) || info.st_size > k_longest_script) return {};
  return read_small_file(path, k_longest_script);
}

// Whether the function that has the command at `at` does no more after it than evaluate and report.
bool does_no_work_after(const std::string& text, std::size_t at) {
  for (int depth = 1; depth > 0;) {
    at = text.find_first_not_of(";&|\n\t ", text.find_first_of(";&|\n", at));
    if (at == text.npos) return false;
    const std::string command = text.substr(at, text.find_first_of(";&|\n", at) - at);
    const std::string word = command.substr(0, command.find(' '));
    depth += int{word == "{"} - int{word == "}"};
    // The numbers are what is left of `>&2`. Any other redirection writes a file.
    if (!has_item("{, }, 1, 2, eval, exit, return, echo, log, die", word) ||
        command.find('>') < command.size() - 1)
      return false;
  }
  return true;
}

// The name of the last function that is defined before `at`, or "".
std::string function_before(const std::string& text, std::size_t at) {
  const std::size_t brackets = text.rfind("()", at);
  if (brackets == text.npos) return {};
  std::string head = text.substr(0, brackets);
  head.erase(head.find_last_not_of(' ') + 1);
  return head.substr(head.find_last_of(" \t\n;") + 1);
}

// Whether the command at `at` has a subshell to itself: it begins a pipeline, or is alone in parentheses.
bool is_alone_in_subshell(const std::string& text, std::size_t at) {
  const char before = text[text.find_last_not_of(" \t", at - 1)];
  const std::size_t end = text.find_first_of("|()", at);
  if (end == text.npos || !is_one_command(text.substr(at, end - at))) return false;
  if (text[end] == ')') return before == '(';
  return text[end] == '|' && text[end + 1] != '|' && (before == '\n' || before == ';' || before == '(');
}

}  // namespace

bool only_acquires(const ProcessFacts& process) {
  const ShellCall call = call_of(process);
  return call.has('c') && call.operand.find(" acquire ") != std::string::npos && is_one_command(call.operand);
}

bool ends_with_acquire(const ProcessFacts& shell) {
  std::string text = commands_of(shell);
  text.erase(text.find_last_not_of(" ;\n") + 1);
  const std::size_t call = text.find(" acquire ");
  return call != text.npos && is_one_command(std::string_view(text).substr(call));
}

bool ends_with_evaluated_acquire(const ProcessFacts& shell) {
  if (call_of(shell).has('c') && !facts_of(shell.parent).value_or(ProcessFacts{}).name.ends_with("make"))
    return false;
  std::string text = commands_of(shell);
  text.erase(text.find_last_not_of(" ;\n0123456789") + 1);
  const std::size_t call = text.find(" acquire ");
  const std::size_t eval = text.find(") && eval ", call);
  return eval != text.npos && text.ends_with("|| exit") && is_one_command(text.substr(call, eval - call)) &&
         is_one_command(text.substr(text.find("eval", eval)));
}

bool ends_in_forking_setsid(const ProcessFacts& shell) {
  if (getpgid(shell.pid) != shell.pid) return false;
  const std::string text = commands_of(shell);
  const std::size_t call = text.find(" acquire ");
  const std::size_t exec = text.find("exec setsid ", call);
  return exec < std::min(text.find("exec setsid -", call), text.find(" release ", call));
}

bool only_calls_acquiring_function(const ProcessFacts& shell) {
  const std::string text = shell.only_forked ? commands_of(shell) : "";
  const std::size_t call = text.find("klock acquire ");
  const std::string function = call == text.npos ? "" : function_before(text, call);
  if (function.empty() || !does_no_work_after(text, call)) return false;
  for (std::size_t at = call; (at = text.find(function, at + 1)) != text.npos;)
    if (const char after = text[at + function.size()];
        (after == ' ' || after == '|' || after == ')') && is_alone_in_subshell(text, at))
      return true;
  return false;
}

}  // namespace klock
