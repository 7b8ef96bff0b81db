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

constexpr off_t k_longest_script = 65536;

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

std::string read_script(const std::string& path) {
  struct stat info {};
  if (path.empty() || stat(path.c_str(), &info) != 0 || !S_ISREG(info.st_mode) ||
      info.st_size > k_longest_script)
    return {};
  return read_small_file(path, k_longest_script);
}

// The path of the file that `command` sources, or "". An expansion is taken for the directory of `script`.
std::string library_of(std::string command, const std::string& script) {
  if (!command.starts_with(". ") && !command.starts_with("source ")) return {};
  command.erase(0, command.find(' '));
  std::erase_if(command, [](char one) { return one == '"' || one == '\'' || one == ' '; });
  if (command.starts_with('/')) return command;
  if (const std::size_t expansion = command.find_last_of("$)}`"); expansion != command.npos)
    command.erase(0, command.find('/', expansion));
  return script.empty() ? "" : script.substr(0, script.rfind('/') + 1) + command;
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

ScriptSource::ScriptSource(const std::string& program, const std::vector<std::string>& argv) {
  if (!is_shell_program(program)) {
    path_ = program;
    return;
  }
  const ShellCall call = call_of(argv);
  (call.has('c') ? text_ : path_) = call.operand;
}

std::string ScriptSource::read() const {
  return path_.empty() ? text_ : read_script(path_);
}

std::string ScriptSource::read_with_libraries() const {
  std::string text;
  for (const std::string& line : split_at(read(), '\n')) {
    const std::size_t end = std::min(line.find_first_of(";|&#"), line.size());
    const std::string library = read_script(library_of(line.substr(0, end), path_));
    text += (library.empty() ? line : library + line.substr(end)) + '\n';
    if (std::ssize(text) > 4 * k_longest_script) return {};
  }
  return text;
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

bool starts_workers_with_logs(const std::string& text) {
  const std::size_t redirection =
      std::min({text.find("exec >"), text.find("exec 1>"), text.find("exec 2>"), text.find("exec &>")});
  for (std::size_t at = text.find(" &"); at != text.npos; at = text.find(" &", at + 1)) {
    if (text[at + 2] == '&' || text[at + 2] == '>') continue;
    const std::size_t command = text.find_last_of(";\n", at) + 1;
    if (redirection < at && text.find('>', command) > at) return true;
    const std::size_t end_of_loop = text.find("done", text.rfind("| while ", at));
    if (end_of_loop > at && text.find("wait", end_of_loop) != text.npos) return true;
  }
  return false;
}

bool traps_term(const std::string& text) {
  return std::ranges::any_of(traps_in(text),
                             [](const std::string& trap) { return trap.find("TERM") != trap.npos; });
}

bool traps_signal_with_success(const std::string& text) {
  return std::ranges::any_of(traps_in(text), [](const std::string& trap) {
    const auto follows = [&](const char* signal) {
      return trap.find(signal, trap.find("exit 0")) != trap.npos;
    };
    return follows("TERM") || follows("INT") || follows("HUP");
  });
}

}  // namespace klock
