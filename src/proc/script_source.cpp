// SPDX-License-Identifier: MIT
#include "proc/script_source.hpp"

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/files/base_name.hpp"
#include "util/small_file.hpp"
#include "util/text/split.hpp"

#include <sys/stat.h>

#include <algorithm>

namespace klock {
namespace {

// A script may have changed its directory. bash keeps the file open as descriptor 255, and dash as 10.
std::string script_path(const ProcessFacts& shell, const std::string& operand) {
  if (operand.starts_with('/')) return operand;
  for (const char* descriptor : {"fd/255", "fd/10"}) {
    std::string link = in_proc(shell.only_forked ? shell.parent : shell.pid, descriptor);
    const std::string target = link_target(link);
    if (!target.empty() && base_name(target) == base_name(operand)) return link;
  }
  return shell.path("cwd/") + operand;
}

}  // namespace

std::string commands_of(const ProcessFacts& shell) {
  constexpr off_t k_longest_script = 65536;
  if (!is_shell(shell)) return {};
  const ShellCall call = call_of(shell);
  if (call.has('c')) return call.operand;
  const std::string path = script_path(shell, call.operand);
  struct stat info {};
  if (stat(path.c_str(), &info) != 0 || !S_ISREG(info.st_mode) || info.st_size > k_longest_script) return {};
  return read_small_file(path, k_longest_script);
}

std::vector<std::string> traps_in(const std::string& text) {
  std::vector<std::string> traps;
  for (const std::string& line : split_at(text, '\n'))
    for (std::size_t at = line.find("trap "); at < line.find('#');) {
      const std::size_t next = line.find("trap ", at + 1);
      traps.push_back(line.substr(at, next - at));
      at = next;
    }
  return traps;
}

bool text_traps_term(const ProcessFacts& shell) {
  return std::ranges::any_of(traps_in(commands_of(shell)),
                             [](const std::string& trap) { return trap.find("TERM") != trap.npos; });
}

}  // namespace klock
