// SPDX-License-Identifier: MIT
// Finds the processes of a command that klock cannot stop, because they run as another user.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>

namespace klock {

// Whether this process may signal the processes of every user (CAP_KILL).
bool may_signal_all();

// Whether the program at `path`, started by us, gets the rights of a user whose processes we may not signal:
// it is set-user-ID, and the bit has an effect here.
bool runs_as_other_user(const std::string& path);

// A process of the command to which we may not send signals: it runs as another user.
struct Unstoppable {
  pid_t pid = 0;         // 0: no such process was seen, but /proc hides a member that may have started one
  bool relayed = false;  // an ancestor such as sudo accepts our signals and may pass them on
};

// Finds Unstoppable processes below a subreaper. sudo and su put their child into a terminal session of its
// own, and leave it there when they are killed. So an unstoppable process that was once found below a process
// of the command belongs to the command from then on, and so does its process group. A daemon that had
// detached itself before the search does not belong to the command.
class UnstoppableSearch {
 public:
  using IsMember = std::function<bool(pid_t)>;

  // Returns a living unstoppable process, preferably one that is not relayed. If none is seen but /proc hides
  // a member, the result has the pid 0. Reads /proc for at most `most` descendants of `root`, the nearest
  // first; without /proc it finds nothing.
  std::optional<Unstoppable> find(pid_t root, const IsMember& is_member, std::size_t most = SIZE_MAX);

 private:
  std::set<pid_t> groups_;
};

}  // namespace klock
