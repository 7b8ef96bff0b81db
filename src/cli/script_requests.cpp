// SPDX-License-Identifier: MIT
// Builds the requests of the subcommands for shell scripts: acquire, renew, check, release and wait. The
// functions are declared in cli/requests.hpp.
#include "cli/given.hpp"
#include "config/values/duration.hpp"
#include "util/text/number.hpp"

#include <algorithm>

namespace klock {
namespace {

Result<std::optional<pid_t>> pid_of(const ParsedWords& words) {
  const auto text = value_of(words, "pid");
  if (!text) return std::nullopt;
  const auto number = to_number<pid_t>(*text);
  if (number && *number > 0) return number;
  return usage_error("--pid: '" + *text + "' is not a process ID");
}

Status add_keeper(const ParsedWords& words, AcquireRequest& request) {
  request.keeper = !is_given(words, "no-keeper");
  KLOCK_TRY(pid, pid_of(words));
  KLOCK_TRY(maintenance, duration_of(words, "for"));
  request.pid = pid;
  request.maintenance = maintenance;
  if (maintenance && *maintenance < k_shortest_ttl)
    return usage_error("--for: a hold must last at least " + format_duration(k_shortest_ttl));
  if (maintenance)
    for (const char* other : {"pid", "ttl", "on-lost", "signal"})
      if (is_given(words, other))
        return usage_error("--" + std::string(other) +
                           " cannot be used with --for, whose hold has no process and is not renewed");
  return {};
}

Result<Shell> shell_of(const ParsedWords& words) {
  const auto shell = value_of(words, "shell");
  if (!shell || has_item("sh, bash, dash, zsh, ksh", *shell)) return Shell::posix;
  if (*shell == "fish") return Shell::fish;
  return usage_error("--shell: '" + *shell + "' is neither sh (also bash, dash, zsh, ksh) nor fish");
}

// Refuses a duration given as an operand, as in `klock renew NAME 30s`, and tells the user to write `option`.
Status refuse_bare_duration(const ParsedWords& words, const std::string& option) {
  if (words.operands.size() != 2 || !parse_duration(words.operands[1])) return {};
  return usage_error(std::string(words.syntax->command) + " takes exactly one NAME; for the time write " +
                     option + " " + words.operands[1]);
}

}  // namespace

Result<AcquireRequest> acquire_request(const ParsedWords& words) {
  KLOCK_CHECK(refuse_bare_duration(words, "--for"));
  if (words.operands.size() > 1)
    return usage_error("acquire takes exactly one NAME; to run a command: klock run NAME COMMAND");
  KLOCK_TRY(request, request_for_a_lock<AcquireRequest>(words));
  KLOCK_CHECK(check_nonblock(words));
  KLOCK_CHECK(add_mode(words, request));
  KLOCK_CHECK(add_items(words, request));
  KLOCK_CHECK(add_keeper(words, request));
  KLOCK_TRY(shell, shell_of(words));
  request.shell = shell;
  return request;
}

Result<HoldingRequest> holding_request(const ParsedWords& words) {
  if (words.syntax->command == "renew") KLOCK_CHECK(refuse_bare_duration(words, "--ttl"));
  KLOCK_TRY(request, request_for_a_lock<HoldingRequest>(words));
  KLOCK_TRY(left, duration_of(words, "left"));
  request.left = left.value_or(Duration::zero());
  request.token = value_of(words, "token");
  request.token_file = value_of(words, "token-file");
  if (request.token && request.token_file) return usage_error("--token and --token-file exclude each other");
  return request;
}

Result<WaitRequest> wait_request(const ParsedWords& words) {
  KLOCK_CHECK(refuse_bare_duration(words, "--wait"));
  return request_for_a_lock<WaitRequest>(words);
}

Shell guess_shell(std::span<const std::string> words) {
  const auto at = std::find(words.begin(), words.end(), "--shell");
  const bool apart = at != words.end() && at + 1 != words.end() && *(at + 1) == "fish";
  const bool attached = std::find(words.begin(), words.end(), "--shell=fish") != words.end();
  return apart || attached ? Shell::fish : Shell::posix;
}

}  // namespace klock
