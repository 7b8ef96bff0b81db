// SPDX-License-Identifier: MIT
#pragma once

#include "supervise/signal_permission.hpp"

#include <sys/types.h>

#include <cstdint>
#include <set>

namespace klock {

// Which processes belong to the command.
enum class Scope : std::uint8_t {
  // The command, and the group `group`, which is the command's alone.
  own_group,
  // The command, and the descendants of `root` in `group`, which also holds our caller, or in a group that
  // the command made for itself, as an interactive shell does.
  shared_group,
  // Every descendant of `root`.
  tree
};

// The command and what it started. `root` is the calling process: a subreaper, so that orphans stay its
// descendants. In own_group the caller leaves the group's leader unreaped as long as this is used: then the
// group's id can't be reused.
//
// Reads /proc. Where that can't be done (not mounted, of another pid namespace) own_group works without; the
// other scopes then reach only the command itself.
class ProcessGroup {
 public:
  ProcessGroup() = default;
  ProcessGroup(Scope scope, pid_t command, pid_t group)
      : scope_(scope), command_(command), group_(group), led_(command) {}

  // Sends `signal` to each living member once. Outside own_group a member that is forked meanwhile may be
  // missed, and CONT is sent only to members that are stopped: a shell's `fg` has sent it to the whole group
  // already. Returns a process that it does not get to, not even through a relay; 0: none.
  //
  // After the first termination signal, the subgroups count as members too: those that timeout(1), su(1) or a
  // shell with job control have made below a living member. Here they get only TERM and CONT.
  pid_t signal(int signal) const;

  // With Scope::tree, signals the members outside `group`. Otherwise does nothing.
  void signal_other_groups(int signal) const;

  // As signal(), for a stop: whatever the signal, the subgroups count and get it.
  pid_t end_with(int signal);

  // From now on end_with() also reaches the commands of klocks within the command, which otherwise have the
  // time that their own guards give them.
  void include_inner_runs() { with_inner_runs_ = true; }

  // A living process of the command that we may not signal. It counts for alive() from then on, whatever its
  // group. Here `root` may be another process than the caller.
  std::optional<Unstoppable> unstoppable(pid_t root, std::size_t most = SIZE_MAX) const;

  // Every descendant that we may not signal counts from now on, daemons too.
  void claim_unstoppable();

  // Whether any member lives (zombies don't), or the guard of a klock among them still does its work. True if
  // that cannot be checked for lack of descriptors.
  bool alive() const;

  // The command has been reaped: its pid may be reused now.
  void forget_command() { command_ = 0; }

 private:
  pid_t send(int signal, bool to_subgroups) const;
  void deliver(int signal, bool to_subgroups) const;
  void deliver_to_hidden(int signal, bool to_subgroups) const;
  void find_subgroups(std::size_t most) const;
  Scope scope_of(pid_t pid) const;
  bool any_alive() const;
  bool may_belong(pid_t pid) const;

  Scope scope_ = Scope::own_group;
  pid_t command_ = 0;
  pid_t group_ = 0;
  pid_t led_ = 0;  // the group that the command leads if it makes one
  mutable std::set<pid_t> subgroups_;
  bool with_inner_runs_ = false;
  mutable UnstoppableSearch search_;  // remembers what it has seen
};

}  // namespace klock
