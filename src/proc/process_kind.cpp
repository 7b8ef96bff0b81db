// SPDX-License-Identifier: MIT
#include "proc/process_kind.hpp"

#include "proc/procfs.hpp"
#include "util/fd.hpp"
#include "util/files/base_name.hpp"
#include "util/files/same_inode.hpp"
#include "util/small_file.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <initializer_list>
#include <set>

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

// Whether the process has the pipe `wanted` (nullopt: any pipe) open, but not as a standard descriptor.
bool has_other_pipe(const ProcessFacts& process, std::optional<ino_t> wanted) {
  const std::array standard{pipe_at(process.path("fd/0")), pipe_at(process.path("fd/1")),
                            pipe_at(process.path("fd/2"))};
  return any_descriptor(process.pid, [&](const std::string& path) {
    const ino_t pipe = pipe_at(path);
    return pipe != 0 && pipe == wanted.value_or(pipe) && std::ranges::count(standard, pipe) == 0;
  });
}

// Whether the leader of the process's session has ended, as that of `su -c` does with its command. A daemon
// that has forked twice does not count if it writes to /dev/null.
bool is_left_in_session(const ProcessFacts& process) {
  const pid_t leader = getsid(process.pid);
  return leader > 0 && has_ended({.pid = leader, .name = {}}) && !process.is_hidden() &&
         !is_same_inode(process.path("fd/1"), "/dev/null");
}

// `link` is a pipe's descriptor in /proc, and `mode` is how its process has the pipe open.
bool is_other_end_closed(const std::string& link, int mode) {
  const Fd end(open(link.c_str(), mode | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
  pollfd hung_up{end.get(), 0, 0};
  return poll(&hung_up, 1, 0) > 0;
}

}  // namespace

ShellCall call_of(const std::vector<std::string>& words) {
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

ShellCall call_of(const ProcessFacts& shell) {
  return call_of(program_words(shell));
}

bool is_shell(const ProcessFacts& process) {
  // Go by argv[0], because the process name may be that of a script.
  const std::vector<std::string> words = program_words(process);
  return !words.empty() && is_shell_program(words[0]);
}

bool is_shell_program(std::string_view path) {
  std::string_view program = base_name(path);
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

std::vector<ProcessFacts> outside_inner_runs(std::vector<ProcessFacts> processes,
                                             bool (*is_unrelated)(pid_t)) {
  std::set<pid_t> inner;
  for (const ProcessFacts& one : processes) {
    if (!is_klock(one) && !is_guard(one) && !is_keeper(one)) continue;
    inner.insert(one.pid);
    if (is_unrelated != nullptr && is_unrelated(is_guard(one) ? one.parent : one.pid)) continue;
    // The real flock(1) has no guard between itself and its command.
    if (is_klock(one) && std::ranges::none_of(all_children(one.pid), is_guard)) continue;
    for (const ProcessFacts& descendant : all_descendants(one.pid)) inner.insert(descendant.pid);
  }
  std::erase_if(processes, [&](const ProcessFacts& one) { return inner.contains(one.pid); });
  return processes;
}

bool may_have_been_interrupted(const ProcessFacts& process, int wait_status) {
  return wait_status == k_status_of_timeout || (wait_status != 0 && process.catches(SIGTERM));
}

bool has_trap_for_term(const ProcessFacts& process) {
  return process.catches(SIGTERM) && !process.catches(SIGALRM);
}

bool only_sleeps(const ProcessFacts& process) {
  return process.name == "sleep";
}

bool waits_for_a_child(const ProcessFacts& process) {
  const std::string place = read_small_file(process.path("wchan"), 64);
  return process.threads == 1 &&
         (place.starts_with("do_wait") || (place.starts_with("sigsuspend") && is_shell(process)));
}

bool is_service(const ProcessFacts& process, const ProcessFacts& starter, const LeftBehind& left) {
  if (left.is_detached && !(left.has_job_failed && is_left_in_session(process))) return true;
  if (left.needs_detaching) return false;
  return is_under_nohup(process, starter) || (!left.has_job_failed && only_sleeps(process));
}

bool is_unfinished_tail(const ProcessFacts& process, const ProcessFacts& starter, ino_t own_input) {
  if (is_under_nohup(process, starter) || is_background_job(process, starter)) return false;
  const ino_t pipe = pipe_at(process.path("fd/0"));
  return pipe != 0 && pipe != own_input && is_other_end_closed(process.path("fd/0"), O_RDONLY);
}

bool has_lost_its_reader(const ProcessFacts& process) {
  return pipe_at(process.path("fd/2")) != 0 && is_other_end_closed(process.path("fd/2"), O_WRONLY);
}

std::vector<ProcessFacts> lasting_workers(const std::function<std::vector<ProcessFacts>()>& search,
                                          const std::function<bool(const ProcessFacts&)>& is_exempt,
                                          Duration time) {
  const auto may_go_on = [&](const ProcessFacts& one) { return is_exempt(facts_of(one.pid).value_or(one)); };
  std::vector<ProcessFacts> workers = search();
  std::set<pid_t> known;
  std::set<pid_t> ended;
  for (const Instant limit = BootClock::now() + time;;) {
    const std::size_t ended_before = ended.size();
    std::erase_if(workers, [&](const ProcessFacts& one) {
      known.insert(one.pid);
      if (has_ended(one)) ended.insert(one.pid);
      return ended.contains(one.pid) || may_go_on(one);
    });
    const Instant now = BootClock::now();
    if (workers.empty() && ended.size() > ended_before) {
      workers = search();
      if (now >= limit + k_time_to_end) break;
    } else if (workers.empty() || now >= limit) {
      return workers;
    } else {
      those_that_live_on(workers, std::chrono::milliseconds(20));
    }
  }
  // On a busy host each successor may end before the search returns. The work goes on all the same.
  std::erase_if(workers, [&](const ProcessFacts& one) { return known.contains(one.pid) || may_go_on(one); });
  return workers;
}

bool shares_output_with(const ProcessFacts& parent, const ProcessFacts& child) {
  return is_same_inode(child.path("fd/1"), parent.path("fd/1")) &&
         is_same_inode(child.path("fd/2"), parent.path("fd/2")) &&
         !is_same_inode(child.path("fd/2"), "/dev/null");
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

bool is_only_child(const ProcessFacts& parent, pid_t child) {
  return ProcessTree().children_of(parent.pid) == std::vector{child};
}

bool holds_while_asleep(const ProcessFacts& process, const std::function<bool()>& condition) {
  const std::string activity = activity_of(process);
  return !activity.empty() && condition() && activity_of(process) == activity;
}

std::string activity_of(const ProcessFacts& process) {
  const std::string status = read_small_file(process.path("status"), 16384);
  const std::size_t counts = status.find("\nvoluntary_ctxt_switches");
  if (counts == std::string::npos || status.find("\nState:\tS") == std::string::npos) return {};
  return status.substr(counts);
}

bool captures_output_of(const ProcessFacts& shell, const ProcessFacts& child) {
  if (read_small_file(shell.path("wchan"), 64).find("pipe_") == std::string::npos) return false;
  // A shell that reads the pipe as its standard input may leave its loop before the child has ended.
  if (child.is_hidden() && !looks_like_background(child)) return has_other_pipe(shell, std::nullopt);
  return has_other_pipe(shell, pipe_at(child.path("fd/1")));
}

bool feeds(const ProcessFacts& shell, const ProcessFacts& child) {
  const ino_t input = pipe_at(child.path("fd/0"));
  return input != 0 && has_other_pipe(shell, input);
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
