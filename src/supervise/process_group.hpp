// SPDX-License-Identifier: MIT
// Finds and signals the processes that belong to a command, and tells whether any of them is still alive.
#pragma once

#include "proc/process_facts.hpp"
#include "supervise/signal_permission.hpp"

#include <sys/types.h>

#include <csignal>
#include <cstdint>
#include <set>

namespace klock {

// Makes a guard that is stopping its command skip the rest of the grace period.
inline constexpr int k_hurry_signal = SIGXCPU;

// A job with more processes may need its SIGKILL early.
inline constexpr std::size_t k_most_of_small_job = 16;

// Which processes belong to the command.
enum class Scope : std::uint8_t {
  // The command, and the process group `group`, which belongs to the command alone.
  own_group,
  // The command, and those descendants of the calling process that are in one of two process groups: `group`,
  // which the command shares with klock, or a group that the command has made for itself, as an interactive
  // shell does.
  shared_group,
  // Only for ProcessGroup's own use: the descendants in a subgroup; see signal(). Their ancestry is checked,
  // as unrelated processes may reuse the group's id.
  subgroup,
  // Every descendant of the calling process.
  tree
};

// The command and the processes that it has started. The calling process must be a subreaper, so that orphans
// stay its descendants. With Scope::own_group the caller must leave the group's leader unreaped while it uses
// this object, so that the group's id cannot be reused.
//
// Reads /proc. If /proc is not mounted or belongs to another pid namespace, Scope::own_group still works, but
// the other scopes reach only the command itself.
class ProcessGroup {
 public:
  ProcessGroup() = default;
  ProcessGroup(Scope scope, pid_t command, pid_t group)
      : scope_(scope), command_(command), group_(group), led_(command) {}

  // Sends `signal` once to each living member. Returns a process that the signal cannot reach, not even
  // through a relay such as sudo, or 0 if there is none. Except with Scope::own_group, a member that is
  // forked meanwhile may be missed, and CONT goes only to stopped members, as a shell's `fg` has sent it to
  // the whole group already.
  //
  // After the first termination signal (HUP, INT, QUIT or TERM), subgroups count as members too. These are
  // the process groups that timeout(1), su(1) or a shell with job control have made below a living member.
  // After TERM or end_with(), a guard also counts the groups of orphans that have stayed in its session.
  // This function sends them only TERM and CONT. With Scope::tree every descendant gets every signal, except
  // that the commands of inner klocks get termination signals from their own klock.
  pid_t signal(int signal) const;

  // With Scope::tree, signals the members outside `group`, except the commands of inner klocks. With the
  // other scopes it does nothing.
  void signal_other_groups(int signal) const;

  // Signals only the subgroups. Call it right after adopt_orphans(), before their ids can be reused.
  void signal_subgroups(int signal) const;

  // Like signal(), but for a stop: the subgroups get the signal too, whichever signal it is.
  pid_t end_with(int signal);

  // From now on end_with() also reaches the commands of inner klocks, that is, of klocks that our command has
  // started. Until then their own guards stop them, in their own time. With Scope::tree, end_with() always
  // reaches them.
  void include_inner_runs();

  // Returns a living process of the command that we may not signal, searching at most `most` descendants of
  // `root`, which need not be the calling process. From then on alive() counts the process, whatever its
  // group. Unstoppable::pid may be 0.
  std::optional<Unstoppable> unstoppable(pid_t root, std::size_t most = SIZE_MAX) const;

  // Searches now for descendants that we may not signal, and makes them all members, even daemons.
  void claim_unstoppable();

  // Makes subgroups of the processes that have become our children because the command has died, apart from
  // daemons. Call it before the command is reaped, if the command may have died before the first signal.
  void adopt_orphans();

  // While `spares` is true, processes under nohup(1), orphans that lead a session, and the descendants of
  // both are no members. Set it before the command is reaped. Needs /proc.
  void spare_services(bool spares);

  // Whether any member is alive (a zombie is not), or the guard of an inner klock is still stopping its
  // command. In doubt, as when there is no free descriptor to read /proc, the answer is true.
  bool alive() const;

  // Says that SIGKILL is due at `time` (k_never: no longer). Hundreds of busy members leave the caller so
  // little of the processors that its searches take seconds. They then kill the known groups early. Call it
  // after each sleep: the time since the last call is the measure of starvation.
  void set_kill_time(Instant time) {
    kill_time_ = time;
    awake_since_ = BootClock::now();
  }

  bool is_large() const { return is_large_; }

  // For a caller with several commands: its child `guard`, and the descendants of that, are no members.
  void leave_out(pid_t guard) { others_.insert(guard); }

  // Call it once the command has been reaped, because its pid may be reused from then on.
  void forget_command() { command_ = 0; }

 private:
  pid_t send(int signal, bool to_subgroups) const;
  void deliver(int signal, bool to_subgroups) const;
  void deliver_to_hidden(int signal, bool to_subgroups) const;
  void kill_known_groups() const;
  void kill_if_starved(pid_t member) const;
  void kill_group_of(pid_t member) const;
  bool is_orphaned_step(pid_t child) const;
  void find_subgroups(std::size_t most) const;
  Scope scope_of(pid_t pid) const;
  bool is_signalled_as_group(pid_t pid) const { return scope_of(pid) == Scope::own_group && !starter_; }
  bool any_alive() const;
  bool is_spared(pid_t pid) const;
  bool is_left_out(pid_t pid) const;
  bool may_belong(pid_t pid) const;

  Scope scope_ = Scope::own_group;
  pid_t command_ = 0;
  pid_t group_ = 0;
  pid_t led_ = 0;           // the id that a group made by the command would have: the command's pid
  std::set<pid_t> others_;  // see leave_out()
  mutable std::set<pid_t> subgroups_;
  mutable std::set<pid_t> groups_in_tree_;  // with Scope::tree: the other groups that a signal has found
  // The groups of inner runs are noted at the first signal too, while the parents that reveal them still
  // live.
  mutable std::set<pid_t> inner_groups_;
  mutable bool is_stopping_ = false;     // TERM or the signal of a stop has been sent
  mutable bool is_large_ = false;        // the last search has found many members
  std::optional<ProcessFacts> starter_;  // the command, while its services are spared
  bool with_inner_runs_ = false;
  Instant kill_time_ = k_never;
  Instant awake_since_{};
  mutable pid_t killed_group_ = 0;    // of the last member for which kill_if_starved() has acted
  mutable UnstoppableSearch search_;  // remembers the unstoppable processes found so far
};

}  // namespace klock
