// SPDX-License-Identifier: MIT
#include "flock/own_lock.hpp"

#include "flock/lock_watch.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"

#include <unistd.h>

#include <algorithm>
#include <csignal>

namespace klock {
namespace {

// Whether the process has a handler for a signal by which programs are told to do something, such as unlock.
bool awaits_a_signal(const ProcessFacts& process) {
  if (process.catches(SIGUSR1) || process.catches(SIGUSR2) || has_trap_for_term(process)) return true;
  // zsh and mksh catch WINCH, HUP and more, whether or not the script has a trap.
  if (is_shell(process) && (process.catches(SIGWINCH) || process.catches(SIGALRM))) return false;
  return process.catches(SIGALRM) || process.catches(SIGHUP);
}

bool sleeps_until_the_end_of(const ProcessFacts& process, pid_t child) {
  if (process.name == k_guard_name)
    return !facts_of(process.pid).value_or(process).ignores(k_guard_done_signal);
  if (changes_user(process)) return true;
  const ProcessFacts below = facts_of(child).value_or(ProcessFacts{});
  // klock waits for its guard and for the fork that is to become a keeper, but not for an orphan that it has
  // adopted. The real flock(1) waits as other programs do.
  if (is_klock(process))
    return below.name == k_guard_name || (below.only_forked && is_klock(below)) || waits_for_a_child(process);
  // A shell runs no trap while it waits for a command in the foreground.
  const bool is_deaf = is_shell(process) && !looks_like_background(below);
  return waits_for_a_child(process) && (is_deaf || !awaits_a_signal(facts_of(process.pid).value_or(process)));
}

bool only_waits_for(const ProcessFacts& parent, pid_t child) {
  return holds_while_asleep(
      parent, [&] { return sleeps_until_the_end_of(parent, child) && is_only_child(parent, child); });
}

}  // namespace

std::vector<FileLock> locks_of_callers(pid_t pid) {
  std::vector<FileLock> locks = locks_of_process(pid);
  for (const ProcessFacts& ancestor : ancestors_from(pid == getpid() ? getppid() : parent_of(pid)))
    for (FileLock& lock : locks_of_process(ancestor.pid))
      if (std::find(locks.begin(), locks.end(), lock) == locks.end()) locks.push_back(std::move(lock));
  return locks;
}

bool is_our_caller(pid_t pid) {
  return std::ranges::any_of(ancestor_processes(), [pid](const ProcessFacts& one) { return one.pid == pid; });
}

bool is_being_taken(const FileLock& lock) {
  const auto locker = is_our_proc() ? facts_of(lock.locker) : std::nullopt;
  if (!locker || locker->state == 'Z' || !is_klock(*locker)) return false;
  return !is_our_caller(lock.locker);
}

bool outlasts_us(const FileLock& lock) {
  const auto has_lock = [&](pid_t pid) {
    const std::vector<FileLock> locks = locks_of_process(pid);
    return std::find(locks.begin(), locks.end(), lock) != locks.end();
  };
  std::vector<ProcessFacts> callers = ancestor_processes();
  while (!callers.empty() && !has_lock(callers.back().pid)) callers.pop_back();
  const pid_t outermost = callers.empty() ? getpid() : callers.back().pid;
  pid_t child = getpid();
  for (const ProcessFacts& caller : callers)
    if (!only_waits_for(caller, std::exchange(child, caller.pid))) return false;
  // A process that has the descriptor and is not one of our callers might unlock the file.
  const std::vector<FileLockUser> users = users_of(lock, Descriptors::all);
  const auto is_caller = [&](const FileLockUser& user) {
    return std::any_of(callers.begin(), callers.end(), [&](auto& caller) { return caller.pid == user.pid; });
  };
  // has_lock() is checked last, because such a process may have unlocked the file and ended meanwhile.
  return std::all_of(users.begin(), users.end(), is_caller) && has_lock(outermost);
}

bool is_awaited_below(pid_t ancestor, const FileLock& lock) {
  for (const FileLock& other : locks_on(lock.file).value_or(std::vector<FileLock>()))
    for (pid_t pid = other.waits ? other.locker : 0; pid > 0; pid = parent_of(pid))
      if (pid == ancestor) return true;
  return false;
}

}  // namespace klock
