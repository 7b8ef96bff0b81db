// SPDX-License-Identifier: MIT
#include "cli/flock_dialect.hpp"

#include "cli/given.hpp"
#include "config/values/value_forms.hpp"
#include "util/text/join.hpp"
#include "util/text/number.hpp"

#include <cstdlib>

namespace klock {
namespace {

constexpr std::string_view k_flock_names =
    "shared, exclusive, unlock, nonblocking, nb, timeout, wait, conflict-exit-code, close, no-fork, fd, "
    "verbose, "
    "help, version";
constexpr std::string_view k_fcntl_names = "fcntl, start, length";
constexpr double k_longest_timeout = 1e9;  // seconds; far more would overflow the clock

std::vector<std::string_view> names_beginning(std::string_view list, std::string_view start) {
  std::vector<std::string_view> names = items_of(list);
  std::erase_if(names, [&](std::string_view name) { return !name.starts_with(start); });
  return names;
}

Result<Duration> seconds_of(const GivenOption& given) {
  char* end = nullptr;
  const double number = std::strtod(given.value.c_str(), &end);
  if (given.value.empty() || *end != '\0' || !(number >= 0))
    return usage_error(given.written() + ": '" + given.value + "' is not a number of seconds");
  return std::chrono::ceil<Duration>(std::chrono::duration<double>(std::min(number, k_longest_timeout)));
}

// Removes leading blanks and a plus sign. flock(1) allows them, as it reads whole numbers with strtol(3).
std::string without_padding(const std::string& number) {
  std::size_t start = std::min(number.find_first_not_of(" \t"), number.size());
  if (number[start] == '+') ++start;
  return number.substr(start);
}

// Call this for the options in the order given, so that the last of -s, -x and -u wins.
Status take_flock_option(const GivenOption& given, FlockRequest& request) {
  const char letter = given.option->letter;
  if (letter == 's' || letter == 'x' || letter == 'e' || letter == 'u') {
    request.mode = letter == 's' ? Mode::shared : Mode::exclusive;
    request.unlock = letter == 'u';
  } else if (letter == 'w' || given.option->name == "wait") {
    KLOCK_TRY(time, seconds_of(given));
    request.wait = time;
  } else if (letter == 'E') {
    const std::string status = without_padding(given.value);
    if (!is_exit_status(status))
      return usage_error(given.written() + ": " + an_exit_status().refusal(given.value));
    request.busy_status = leading_number<int>(status);
  } else if (given.option == &k_flock_verbose) {
    request.verbose = true;
  }
  return {};
}

Status take_flock_operands(const ParsedWords& words, FlockRequest& request) {
  std::span<const std::string> rest = words.command;
  const auto descriptor = value_of(words, "fd");
  request.shell_command = value_of(words, "command");
  if (descriptor) {
    request.name = *descriptor;
    if (rest.empty() && !request.shell_command) return usage_error("the command is missing");
  } else {
    if (request.shell_command) return usage_error("-c comes after the file: klock flock FILE -c 'COMMAND'");
    if (rest.empty()) return usage_error("the file, directory or file descriptor is missing");
    request.name = rest.front();
    rest = rest.subspan(1);
  }
  if (descriptor || rest.empty()) {
    request.fd = to_number<int>(without_padding(request.name));
    if (request.fd.value_or(-1) < 0)
      return usage_error("'" + request.name + "' is not a file descriptor; a file needs a command after it");
  }
  if (rest.empty()) return {};
  const bool for_shell = rest[0] == "-c" || rest[0] == "--command";
  if (request.shell_command || (for_shell && rest.size() != 2))
    return usage_error("-c takes exactly one argument: put the command in quotes");
  if (for_shell)
    request.shell_command = rest[1];
  else
    request.command.assign(rest.begin(), rest.end());
  return {};
}

}  // namespace

Result<std::string> unabbreviate_for_flock(const std::string& word) {
  const std::string typed = word.substr(0, word.find('='));
  if (!typed.starts_with("--") || typed.size() == 2) return word;
  const auto meant = names_beginning(k_flock_names, typed.substr(2));
  if (meant.size() == 1) return "--" + std::string(meant[0]) + word.substr(typed.size());
  if (!meant.empty()) return usage_error("option '" + typed + "' is ambiguous: --" + join(meant, ", --"));
  if (names_beginning(k_fcntl_names, typed.substr(2)).empty()) return word;
  return usage_error(typed + " is not supported: klock locks whole files, with flock(2)");
}

Result<FlockRequest> flock_request(const ParsedWords& words) {
  KLOCK_CHECK(check_not_both(words, "no-fork", "close"));
  if (is_given(words, "key")) return usage_error("--key does not apply to flock: the file's path is the key");
  FlockRequest request;
  request.flags = flags_of(words);
  request.close = is_given(words, "close");
  for (const GivenOption& given : words.options) KLOCK_CHECK(take_flock_option(given, request));
  if (is_given(words, "nonblocking") || is_given(words, "nb")) request.wait = Duration::zero();
  KLOCK_CHECK(take_flock_operands(words, request));
  KLOCK_CHECK(add_job_options(words, request));
  for (const std::string option : {"ignore-pause", "max-hold"})
    if (is_given(words, option) && request.command.empty() && !request.shell_command)
      return usage_error("--" + option + " needs a command");
  if (request.unlock && is_given(words, "max-hold"))
    return usage_error("--max-hold does not go with --unlock");
  request.dry_run = is_given(words, "dry-run");
  request.json = is_given(words, "json");
  if (request.dry_run && request.unlock) return usage_error("--dry-run does not go with --unlock");
  if (request.dry_run && request.command.empty() && !request.shell_command)
    return usage_error("--dry-run needs a command, as a script would go on without the lock");
  return request;
}

}  // namespace klock
