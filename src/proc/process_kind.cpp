// SPDX-License-Identifier: MIT
#include "proc/process_kind.hpp"

#include "proc/procfs.hpp"
#include "util/files/base_name.hpp"
#include "util/files/same_inode.hpp"
#include "util/small_file.hpp"

#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <initializer_list>

namespace klock {
namespace {

bool is_any_of(std::string_view word, std::initializer_list<std::string_view> words) {
  return std::find(words.begin(), words.end(), word) != words.end();
}

// Callers ask for each of many processes, so /proc is only for a sandbox that denies prctl(2).
std::string own_name() {
  std::array<char, 16> name{};
  return prctl(PR_GET_NAME, name.data()) == 0 ? name.data()
                                              : facts_of(getpid()).value_or(ProcessFacts{}).name;
}

// The command line, without "busybox" in front of an applet.
std::vector<std::string> program_words(const ProcessFacts& process) {
  std::vector<std::string> words = process.words();
  if (!words.empty() && words[0].ends_with("busybox")) words.erase(words.begin());
  return words;
}

// Whether the process has the pipe `wanted` open, but not as a standard descriptor.
bool has_other_pipe(const ProcessFacts& process, ino_t wanted) {
  const std::array standard{pipe_at(process.path("fd/0")), pipe_at(process.path("fd/1")),
                            pipe_at(process.path("fd/2"))};
  return std::ranges::count(standard, wanted) == 0 &&
         any_descriptor(process.pid, [&](const std::string& path) { return pipe_at(path) == wanted; });
}

// A daemon is given other streams than its starter has.
bool shares_output_with(const ProcessFacts& parent, const ProcessFacts& child) {
  return is_same_inode(child.path("fd/1"), parent.path("fd/1")) &&
         is_same_inode(child.path("fd/2"), parent.path("fd/2")) &&
         !is_same_inode(child.path("fd/2"), "/dev/null");
}

}  // namespace

ShellCall call_of(const ProcessFacts& shell) {
  const std::vector<std::string> words = program_words(shell);
  ShellCall call;
  for (std::size_t i = 1; i < words.size() && call.operand.empty(); ++i) {
    const std::string& word = words[i];
    if (word.starts_with("--")) {
      if (is_any_of(word, {"--rcfile", "--init-file"})) ++i;
    } else if (word.starts_with('-') || word.starts_with('+')) {
      call.letters += word;
      if (word.ends_with('o') || word.ends_with('O')) ++i;  // a value follows, as in `-euo pipefail`
    } else {
      call.operand = word;
    }
  }
  return call;
}

bool is_shell(const ProcessFacts& process) {
  // Go by argv[0], because the process name may be that of a script.
  const std::vector<std::string> words = program_words(process);
  if (words.empty()) return false;
  std::string_view program = base_name(words[0]);
  if (program.starts_with('-')) program.remove_prefix(1);              // a login shell
  program = program.substr(0, program.find_first_of("-.0123456789"));  // ksh93, bash-static
  return is_any_of(program, {"sh", "ash", "dash", "bash", "rbash", "zsh", "ksh", "mksh", "lksh", "oksh",
                             "posh", "yash", "fish"});
}

bool is_interactive_shell(const ProcessFacts& process) {
  if (!is_shell(process) || process.only_forked) return false;
  const ShellCall call = call_of(process);
  struct stat input {};
  const bool is_fed = stat(process.path("fd/0").c_str(), &input) == 0 && !S_ISCHR(input.st_mode);
  return call.has('i') || (call.operand.empty() && !is_fed);
}

bool only_acquires(const ProcessFacts& process) {
  const ShellCall call = call_of(process);
  const auto has = [&](const char* text) { return call.operand.find(text) != std::string::npos; };
  return call.has('c') && has(" acquire ") && std::ranges::none_of(std::array{";", "&&", "& ", "\n"}, has);
}

bool looks_like_background(const ProcessFacts& process) {
  return process.ignores(SIGINT) && process.ignores(SIGQUIT);
}

bool is_background_job(const ProcessFacts& child, const ProcessFacts& shell) {
  return looks_like_background(child) && !looks_like_background(shell);
}

bool is_under_nohup(const ProcessFacts& child, const ProcessFacts& ancestor) {
  return child.ignores(SIGHUP) && !ancestor.ignores(SIGHUP);
}

bool is_klock(const ProcessFacts& process) {
  return is_any_of(process.name, {"klock", "flock"}) || (!process.name.empty() && process.name == own_name());
}

bool runs_subcommand(const ProcessFacts& process, std::string_view subcommand) {
  return is_klock(process) && std::ranges::count(process.words(), subcommand) > 0;
}

bool is_keeper(const ProcessFacts& process) {
  return process.name == k_keeper_name && process.only_forked && !is_shell(process);
}

bool is_guard(const ProcessFacts& process) {
  return process.name == k_guard_name && process.only_forked && !is_shell(process);
}

bool has_trap_for_term(const ProcessFacts& process) {
  return process.catches(SIGTERM) && !process.catches(SIGALRM);
}

Wait wait_of(const ProcessFacts& process) {
  const std::string place = read_small_file(process.path("wchan"), 64);
  if (place == "0") return Wait::unknown;
  if (place.find("pipe_") != place.npos) return Wait::pipe;
  const bool is_for_child =
      place.starts_with("do_wait") || (place.starts_with("sigsuspend") && is_shell(process));
  return is_for_child && process.threads == 1 ? Wait::child : Wait::other;
}

bool stays_work_of(const ProcessFacts& parent, const ProcessFacts& child) {
  if (changes_user(parent)) return true;
  if (child.parent != parent.pid) return false;
  if (is_wrapper(parent) || parent.name == "script") return true;
  if (is_background_job(child, parent)) return false;
  const ino_t output = pipe_at(child.path("fd/1"));
  if (output != 0 && has_other_pipe(parent, output)) return true;
  // A program that waits with a time limit polls, so its wait does not show. Nor does any wait of a hidden
  // program.
  if (!is_shell(parent) && (parent.is_hidden() || shares_output_with(parent, child))) return true;
  // After Ctrl-Z, /proc no longer shows what the parent was waiting for.
  if (parent.state == 'T') return is_only_child(parent, child.pid);
  return holds_while_asleep(parent,
                            [&] { return waits_for_a_child(parent) && is_only_child(parent, child.pid); });
}

bool is_daemon_of(const ProcessFacts& parent, const ProcessFacts& child) {
  return getsid(child.pid) != getsid(parent.pid) && !stays_work_of(parent, child);
}

bool is_only_child(const ProcessFacts& parent, pid_t child) {
  return ProcessTree().children_of(parent.pid) == std::vector{child};
}

bool holds_while_asleep(const ProcessFacts& process, const std::function<bool()>& condition) {
  const auto used = processor_time_of(process.pid);
  return condition() && facts_of(process.pid).value_or(ProcessFacts{}).state == 'S' &&
         processor_time_of(process.pid) == used;
}

bool changes_user(const ProcessFacts& process) {
  return is_any_of(process.name, {"sudo", "doas", "su", "runuser"});
}

bool is_wrapper(const ProcessFacts& process) {
  return changes_user(process) || is_any_of(process.name, {"timeout", "time", "xargs", "flock", "setsid",
                                                           "unshare", "strace", "cat", "tee"});
}

bool is_init(const ProcessFacts& process) {
  return is_any_of(process.name,
                   {"init", "systemd", "tini", "dumb-init", "docker-init", "catatonit", "slurmstepd"});
}

bool is_ssh_server(const ProcessFacts& process) {
  return is_any_of(process.name, {"sshd", "sshd-session", "dropbear"});
}

}  // namespace klock
