// SPDX-License-Identifier: MIT
#include "app/script/script_text.hpp"

#include "config/values/option.hpp"
#include "proc/process_kind.hpp"
#include "proc/script_source.hpp"
#include "util/files/base_name.hpp"

#include <fnmatch.h>
#include <unistd.h>

#include <algorithm>
#include <array>

namespace klock {
namespace {

constexpr char k_ends_of_command[] = ";&|\n)";

bool is_one_command(std::string_view text) {
  return std::ranges::none_of(std::array{";", "&&", "& ", "\n"},
                              [&](const char* separator) { return text.find(separator) != text.npos; });
}

// Whether the text ends with the command or block after the `||` at `at`. True if `at` is npos.
bool only_handles_failure(const std::string& text, std::size_t at) {
  std::string rest = text.substr(std::min(at, text.size()));
  rest.erase(rest.find_last_not_of(" ;\n") + 1);
  return is_one_command(rest) || (rest.starts_with("|| {") && rest.find('}') == rest.size() - 1);
}

int count_of(const std::string& part, const std::string& text) {
  int count = 0;
  for (std::size_t at = text.find(part); at != text.npos; at = text.find(part, at + 1)) ++count;
  return count;
}

// Whether a simple command only evaluates, assigns or reports. The numbers are what is left of `>&2`, and any
// other redirection writes a file.
bool is_no_work(const std::string& command) {
  const std::string word = command.substr(0, command.find(' '));
  const bool only_assigns = (word == "export" || (word == command && word.find('=') != word.npos)) &&
                            command.find_first_of("(`") == command.npos;
  return (only_assigns ||
          has_item("{, }, 1, 2, eval, exit, return, echo, printf, log, die, trap, true, :", word)) &&
         command.find('>') >= command.size() - 1;
}

// Whether the command prints the result of work, as `echo "$(cat state)"` does, and not just a message.
bool prints_a_result(const std::string& command) {
  return command.find("$(<") != command.npos || command.find("$(cat ") != command.npos;
}

// Whether the text ends with `if ! klock acquire NAME; then ...; fi`, where `call` is within that condition.
bool ends_with_test_for_failure(const std::string& text, std::size_t call) {
  const std::string rest = text.substr(text.find_last_of(";\n", call) + 1);
  const std::string condition = rest.substr(0, rest.find_first_of(";\n"));
  return condition.find("if ! ") != rest.npos && is_one_command(condition) && rest.ends_with("fi") &&
         count_of("if ", rest) == 1 && count_of("else", rest) == 0;
}

// Whether the command at `call` writes its output to a file for later use.
bool saves_output(const std::string& text, std::size_t call) {
  const std::string command = text.substr(call, text.find_first_of(k_ends_of_command, call) - call);
  return command.find(" >") < command.size() - 2 && command.find("/dev/") == command.npos;
}

// Returns the position of the `}`, `)` or `done` that closes the block around the call of klock at `at`.
// Returns npos if the block does any work after that call.
std::size_t end_of_idle_block(const std::string& text, std::size_t at) {
  const bool is_substituted = at >= 2 && text.compare(at - 2, 2, "$(") == 0;
  at = text.find_first_of(k_ends_of_command, is_substituted ? std::max(at, text.find(')', at) + 1) : at);
  for (int depth = 1; (at = text.find_first_not_of(";&|\n\t ", at)) != text.npos;) {
    const std::string command = text.substr(at, text.find_first_of(k_ends_of_command, at) - at);
    const std::string word = command.substr(0, command.find(' '));
    depth += int{word == "{"} - int{word == "}"};
    if (depth == 0 || text[at] == ')' || word == "done") return at;
    if (!is_no_work(command) || (word != "eval" && prints_a_result(command))) break;
    at += command.size();
    // A parenthesis that the command itself has opened, as in a message, closes no block.
    if (command.find('(') != command.npos) at = text.find_first_of(";&|\n", at);
  }
  return text.npos;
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

// Whether the function that has the command at `call` is called alone in a subshell.
bool is_called_in_subshell(const std::string& text, std::size_t call) {
  const std::string function = function_before(text, call);
  for (std::size_t at = call; !function.empty() && (at = text.find(function, at + 1)) != text.npos;)
    if (const char after = text[at + function.size()];
        (after == ' ' || after == '|' || after == ')') && is_alone_in_subshell(text, at))
      return true;
  return false;
}

// Whether the command at `call` is in a function of the form `name() (...)`.
bool is_body_in_parentheses(const std::string& text, std::size_t call) {
  const std::size_t head = text.rfind("()", call);
  return head != text.npos && text[text.find_first_not_of(" \t\n", head + 2)] == '(' &&
         text.find(')', head + 2) > call;
}

constexpr char k_release[] = "klock release ";

// What follows the first command of a text, apart from commands that only tidy up.
enum class Sequel { work, exit, closing_brace, nothing };

Sequel sequel_in(const std::string& text) {
  for (std::size_t end = text.find_first_of(";&|\n");;) {
    const std::size_t at = text.find_first_not_of(";&|\n\t ", end);
    if (at == text.npos) return Sequel::nothing;
    const bool is_conditional = text[end] == '|' || text[end] == '&';
    end = text.find_first_of(";&|\n", at);
    const std::string command = text.substr(at, end - at);
    const std::string word = command.substr(0, command.find(' '));
    if (word == "}") return Sequel::closing_brace;
    if (word == "exit" && !is_conditional) return Sequel::exit;
    if (has_item("{, eval, return", word) || !(is_no_work(command) || has_item("rm, rmdir, fi", word)))
      return Sequel::work;
  }
}

// The position of the quote that closes the trap around `at`; npos if `at` is not in the text of a trap.
std::size_t end_of_trap(const std::string& text, std::size_t at) {
  const std::size_t trap = text.rfind("trap ", at);
  const char quote = trap == text.npos ? ' ' : text[trap + 5];
  const std::size_t end = quote == '"' || quote == '\'' ? text.find(quote, trap + 6) : 0;
  return end > at ? end : text.npos;
}

// The function that has the command at `at`, if only traps and the last line call that function; otherwise
// "".
std::string handler_around(const std::string& text, std::size_t at) {
  const std::string function = function_before(text, at);
  const std::size_t head = text.rfind("()", at);
  if (function.empty() || std::min(text.find("\n}", head), text.find("; }", head)) < at) return {};
  int traps = 0;
  for (const char* start : {"trap ", "trap '", "trap \""}) traps += count_of(start + function, text);
  const int last = int{text.substr(0, text.find_last_not_of('\n') + 1).ends_with('\n' + function)};
  return traps > 0 && count_of(function, text) == 1 + traps + last ? function : "";
}

// Such a trap may work for long after the script's last command.
bool has_exit_trap_without_release(const std::string& text) {
  const std::string handler = handler_around(text, text.find(k_release));
  return std::ranges::any_of(traps_in(text), [&](const std::string& trap) {
    const std::size_t signal = std::min(trap.find("EXIT"), trap.rfind(" 0"));
    const bool releases = trap.find(k_release) < signal || (!handler.empty() && trap.find(handler) < signal);
    return signal != trap.npos && !trap.starts_with("trap - ") && !releases;
  });
}

// Whether the command at `call` is meant to be among the last of the script.
bool is_on_the_way_out(const std::string& text, std::size_t call) {
  const std::size_t quote = end_of_trap(text, call);
  const Sequel sequel = sequel_in(text.substr(call, quote - call));
  if (sequel == Sequel::closing_brace) return !handler_around(text, call).empty();
  if (sequel == Sequel::nothing && quote != text.npos) return true;
  return sequel != Sequel::work && !has_exit_trap_without_release(text);
}

}  // namespace

bool only_acquires(const ProcessFacts& process) {
  const ShellCall call = call_of(process);
  return call.has('c') && call.operand.find(" acquire ") != std::string::npos && is_one_command(call.operand);
}

ScriptText::ScriptText(ProcessFacts shell) : shell_(std::move(shell)), text_(ScriptSource(shell_).read()) {}

bool ScriptText::ends_with_acquire() const {
  std::string text = text_;
  text.erase(text.find_last_not_of(" ;\n") + 1);
  const std::size_t call = text.find(" acquire ");
  const std::size_t on_failure = text.find("||", call);
  if (call == text.npos) return false;
  return ends_with_test_for_failure(text, call) ||
         (is_one_command(text.substr(call, on_failure - call)) && only_handles_failure(text, on_failure));
}

bool ScriptText::only_retries_acquire() const {
  const std::vector<std::string> words = shell_.words();
  const auto is_call = [](const auto& one, const auto& next) {
    return base_name(one) == "klock" && next == "acquire";
  };
  if (!call_of(shell_).has('c') && std::ranges::adjacent_find(words, is_call) != words.end()) return true;
  return fnmatch("until *klock acquire *; do sleep [0-9]*; done", text_.c_str(), 0) == 0 &&
         std::ranges::count(text_, ';') == 2 && text_.find('\n') == text_.npos &&
         text_.find("&&") == text_.npos;
}

bool ScriptText::only_passes_on_arguments() const {
  return std::ranges::count(shell_.words(), "acquire") > 0 && count_of("acquire", text_) == 0 &&
         count_of("eval", text_) == 0 && (count_of("$@", text_) > 0 || !is_shell(shell_));
}

bool ScriptText::ends_with_evaluated_acquire() const {
  const bool is_recipe = call_of(shell_).has('c');
  if (is_recipe && !facts_of(shell_.parent).value_or(ProcessFacts{}).name.ends_with("make")) return false;
  const std::size_t call = text_.find(" acquire ");
  if (call == text_.npos || text_.find("eval ") == text_.npos) return false;
  const std::size_t on_failure = text_.find("||", call);
  if (on_failure == text_.npos && !is_recipe) return false;
  std::string line = text_.substr(call, on_failure - call);
  if (const std::size_t eval = line.find("&& eval "); eval != line.npos) line.erase(eval, 2);
  return is_one_command(line) && only_handles_failure(text_, on_failure);
}

bool ScriptText::ends_in_forking_setsid() const {
  if (getpgid(shell_.pid) != shell_.pid) return false;
  const std::size_t call = text_.find(" acquire ");
  const std::size_t exec = text_.find("exec setsid ", call);
  return exec < std::min(text_.find("exec setsid -", call), text_.find(" release ", call));
}

bool ScriptText::releases_only_to_end() const {
  const std::string text =
      count_of(k_release, text_) > 0 ? text_ : ScriptSource(shell_).read_with_libraries();
  std::size_t call = text.find(k_release);
  // A script that acquires twice may also release in a way that we cannot see.
  if (call == text.npos || count_of("RETURN", text) > 0 || count_of(" acquire ", text) > 1) return false;
  // A subshell in the background may have been given the hold.
  if (const std::string rest = text.substr(call); count_of(") &", rest) > count_of(") &&", rest))
    return false;
  while (call != text.npos && is_on_the_way_out(text, call)) call = text.find(k_release, call + 1);
  return call == text.npos;
}

bool ScriptText::releases_only_in_traps() const {
  for (std::size_t call = text_.find(k_release); call != text_.npos; call = text_.find(k_release, call + 1))
    if (end_of_trap(text_, call) == text_.npos && handler_around(text_, call).empty()) return false;
  return count_of(k_release, text_) > 0 && count_of("RETURN", text_) == 0;
}

bool ScriptText::is_idle_subshell() const {
  if (!shell_.only_forked) return false;
  const std::size_t call = text_.find("klock acquire ");
  const std::size_t end = call == text_.npos ? call : end_of_idle_block(text_, call);
  if (end == text_.npos) return false;
  if (text_[end] == '}') return is_called_in_subshell(text_, call);
  if (text_[end] == 'd') {
    const std::size_t loop = text_.rfind("while ", call);
    return loop != text_.npos && loop > 1 && text_.compare(loop - 2, 2, "| ") == 0 &&
           text_.find("done", loop) == end && text_.find("for ", loop) > call;
  }
  // Bare parentheses may be meant to try the lock. A script that exits without the lock, or saves the token,
  // relies on the lock.
  return text_.compare(end, 9, ") || exit") == 0 || saves_output(text_, call) ||
         is_body_in_parentheses(text_, call);
}

}  // namespace klock
