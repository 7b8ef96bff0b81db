// SPDX-License-Identifier: MIT
#include "app/script/init_trap.hpp"

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/exit_status.hpp"

#include <csignal>

namespace klock {

std::string init_trap(pid_t owner, int signal, Shell shell) {
  const auto init = owner == 1 && is_our_proc() ? facts_of(owner) : std::nullopt;
  if (!init || shell != Shell::posix || signal == SIGKILL) return {};
  if (init->catches(signal) || init->ignores(signal) || is_interactive_shell(*init)) return {};
  return "[ $$ != 1 ] || trap 'exit " + std::to_string(k_exit_signal + signal) + "' " +
         std::to_string(signal) + ";\n";
}

}  // namespace klock
