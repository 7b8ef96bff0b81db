// SPDX-License-Identifier: MIT
#include "app/run/shell_command.hpp"

#include "app/items/shell_script.hpp"
#include "config/values/option.hpp"
#include "supervise/program.hpp"
#include "util/environment.hpp"
#include "util/files/base_name.hpp"

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>

namespace klock {
namespace {

constexpr std::string_view k_shells_with_pipefail = "bash, rbash, zsh, ksh93, mksh";

// False also if the shell cannot be started, which the run then reports.
bool lacks_pipefail(std::string shell) {
  if (has_item(k_shells_with_pipefail, base_name(shell))) return false;
  std::array<std::string, 2> words{"-c", "set -o pipefail 2>/dev/null"};
  const std::array<char*, 4> argv{shell.data(), words[0].data(), words[1].data(), nullptr};
  pid_t pid = 0;
  int status = 0;
  if (posix_spawnp(&pid, argv[0], nullptr, nullptr, argv.data(), environ) != 0) return false;
  return TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) != pid || status != 0;
}

}  // namespace

// The SHELL of a service account is a program that refuses logins, and would never run the text.
std::string users_shell() {
  const std::string shell = variable_text("SHELL");
  return shell.empty() || has_item("false, true, nologin", base_name(shell)) ? "/bin/sh" : shell;
}

std::vector<std::string> shell_command(const std::string& text) {
  return {users_shell(), "-c", text};
}

bool has_pipeline(std::string_view text) {
  char quote = 0;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    const char before = i > 0 ? text[i - 1] : ' ';
    if (c == '\\' && quote != '\'') {
      ++i;
    } else if (quote != 0) {
      if (c == quote) quote = 0;
    } else if (c == '\'' || c == '"') {
      quote = c;
    } else if (c == '#' && std::string_view(" \t\n;").find(before) != text.npos) {
      i = std::min(text.find('\n', i), text.size());
    } else if (text.substr(i).starts_with("||")) {
      ++i;
    } else if (c == '|' && before != '>') {
      return true;
    }
  }
  // A quote without a partner, as in a here-document, is no quote.
  return quote != 0 && text.find('|') != text.npos;
}

bool needs_pipefail(std::string_view text) {
  return has_pipeline(text) && is_posix_shell(users_shell());
}

Result<std::vector<std::string>> marking_shell_command(const std::string& text) {
  using Argv = std::vector<std::string>;
  if (!needs_pipefail(text)) return shell_command(text);
  const std::string shell = users_shell();
  static const bool needs_bash = lacks_pipefail(shell);
  if (!needs_bash) return Argv{shell, "-o", "pipefail", "-c", text};
  const auto bash = find_program("bash");
  if (!std::holds_alternative<std::string>(bash))
    return failure(
        ErrorKind::usage,
        shell + " has no pipefail, and there is no bash, so a failed pipeline would be marked as done",
        "install bash, or set SHELL to a shell with pipefail");
  // With these options, echo and braces mean what they do in dash.
  return Argv{
      std::get<std::string>(bash), "--posix", "-O", "xpg_echo", "+B", "-o", "pipefail", "-c", text, shell};
}

}  // namespace klock
