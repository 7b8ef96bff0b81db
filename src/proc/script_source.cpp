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
    std::string target = link_target(in_proc(shell.only_forked ? shell.parent : shell.pid, descriptor));
    if (!target.empty() && base_name(target) == base_name(operand)) return target;
  }
  const std::string directory = link_target(shell.path("cwd"));
  return (directory.empty() ? shell.path("cwd") : directory) + '/' + operand;
}

}  // namespace

ScriptSource::ScriptSource(const ProcessFacts& shell) {
  if (!is_shell(shell)) return;
  const ShellCall call = call_of(shell);
  if (call.has('c'))
    text_ = call.operand;
  else
    path_ = script_path(shell, call.operand);
}

std::string ScriptSource::read() const {
  constexpr off_t k_longest_script = 65536;
  if (path_.empty()) return text_;
  struct stat info {};
  if (stat(path_.c_str(), &info) != 0 || !S_ISREG(info.st_mode) || info.st_size > k_longest_script) return {};
  return read_small_file(path_, k_longest_script);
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

bool traps_term(const std::string& text) {
  return std::ranges::any_of(traps_in(text),
                             [](const std::string& trap) { return trap.find("TERM") != trap.npos; });
}

}  // namespace klock
