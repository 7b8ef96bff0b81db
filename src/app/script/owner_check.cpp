// SPDX-License-Identifier: MIT
#include "app/script/owner_check.hpp"

#include "app/script/stdout_consumer.hpp"
#include "output/message.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/exit_status.hpp"

#include <unistd.h>

#include <array>

namespace klock {
namespace {

std::string command_that_prints(const std::string& message) {
  return "printf '%s\\n' " + shell_quoted("klock: " + message, Shell::posix) + " >&2";
}

// Returns a command that succeeds while the process runs. On another host or in another container, it runs
// `elsewhere` instead. A process that exits gives up its memory before it closes its output, whereas its pid
// lasts until its parent has waited for it. The errors are silenced with 2>&- and not with 2>/dev/null,
// because a system without /proc may lack /dev/null too.
std::string test_of_life(const std::string& pid, const std::string& elsewhere) {
  if (!is_our_proc()) return "kill -0 " + pid + " 2>&-";
  std::array<char, 64> space{};
  if (readlink("/proc/self/ns/pid", space.data(), space.size() - 1) < 0) space = {};
  return "if ([ \"$(cat /proc/sys/kernel/random/boot_id)$(readlink /proc/self/ns/pid)\" != " +
         shell_quoted(boot_id() + space.data(), Shell::posix) + " ]) 2>&-; then " + elsewhere +
         "; else (read -r size rest </proc/" + pid + "/statm && [ \"$size\" != 0 ]) 2>&-; fi";
}

}  // namespace

std::string owner_check(pid_t owner, const std::string& name, Shell shell) {
  const ProcessFacts process = facts_of(owner).value_or(ProcessFacts{});
  if (isatty(STDOUT_FILENO) != 0 && is_interactive_shell(process)) return {};
  const std::string pid = std::to_string(owner);
  const std::string ended =
      about(name, "the hold has ended with the process that acquired it", {}, "name the shell with --pid $$");
  const std::string foreign = about(
      name, "warning: the hold ends with a process of another container or host, and not with this shell", {},
      "run klock beside this shell, or take a lease with --no-keeper");
  // An owner that has caught the text hands it on deliberately. An entry script only lets the text pass.
  const std::string test =
      test_of_life(pid, shares_our_output(process) ? command_that_prints(foreign) : ":") + " || { " +
      command_that_prints(ended) + "; (exit " + std::to_string(k_exit_usage) + "); }";
  if (shell == Shell::fish)
    return "test $fish_pid = " + pid + "; or /bin/sh -c " + shell_quoted(test, shell) + ";\n";
  // A script may well have a function named `test`.
  return "[ $$ = " + pid + " ] || " + test + ";\n";
}

}  // namespace klock
