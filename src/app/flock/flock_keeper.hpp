// SPDX-License-Identifier: MIT
// The keeper of a hold that lasts as long as a file's lock (`klock flock`); see keeper.hpp.
#pragma once

#include "app/keeper/keeper.hpp"
#include "app/keeper/script_tag.hpp"
#include "flock/keeper_socket.hpp"
#include "flock/lock_watch.hpp"
#include "proc/procfs.hpp"

namespace klock {

// A keeper publishes this variable (show_variables()). Its value is the pid of the process for which the file
// was locked.
inline constexpr char k_taker_variable[] = "KLOCK_TAKER";

// Returns the plan for stopping the processes that work under a file's lock: the `users` of its descriptor,
// and their descendants in the same session, since ksh and Python do not pass descriptors on.
using UserSearch = std::function<std::vector<FileLockUser>(Descriptors)>;
StopPlan stop_plan_for_file(const UserSearch& users, int signal, Duration grace);

// Returns those of `processes` that are alive, and whose descriptors /proc hides now.
std::vector<ProcessFacts> hidden_among(std::vector<ProcessFacts> processes);

// The work that runs under a file's lock. A file's lock cannot be taken away from its processes, so the
// keeper stops them even if the hold is ended by SIGTERM.
class LockedFile final : public KeptWork {
 public:
  struct Options {
    LockWatch& watch;
    KeeperSocket& socket;
    // The processes for which the file was locked, innermost first. An empty list means that they have
    // ended, nullopt that they are unknown.
    std::optional<std::vector<ProcessFacts>> takers;
    std::vector<ProcessFacts> left_behind;  // by the command; /proc may come to hide their descriptors
    int signal;                             // the first signal of a stop
    Duration grace;
    bool is_host_only;
  };

  explicit LockedFile(const Options& options);

  std::array<int, 3> fds() const override;
  Instant next_check() const override;
  const char* end(bool is_stopping) override;
  bool may_release() const override { return false; }
  StopPlan stop_plan() override;
  std::string describe_stop() const override { return "stopping the processes that hold the file"; }
  bool is_visible() const override { return is_our_proc(); }
  bool goes_on_unseen() override { return watch_.check() != LockWatch::Seen::ended; }
  std::optional<Warning> last_warning(const std::optional<ProcessStop>& stop) const override;
  std::vector<pid_t> listeners() const override;
  pid_t listener_to_keep() const override;
  pid_t main_process() const override { return watch_.user(); }
  std::optional<GuardedWork> for_guard(bool has_lease) override;
  void close() override;

 private:
  bool is_abandoned() const;
  StopPlan stop_plan_for_users() const;
  void await_check(Instant limit);
  bool has_user() const;
  std::vector<pid_t> visible_users() const;

  LockWatch& watch_;
  KeeperSocket& socket_;
  const std::optional<std::vector<ProcessFacts>> takers_;
  std::optional<ProcessHandle> taker_;  // the outermost of them
  // A stop checks the lock with its thorough searches. While its processes are dying, each check would search
  // for a new user.
  bool is_stopping_ = false;
  bool has_ended_ = false;  // the file's lock has ended, so a search of the host would find no user
  std::vector<ProcessFacts> left_behind_;
  const int signal_;
  const Duration grace_;
  const bool is_host_only_;
  const ScriptTag tag_;
  // The process whose error pipe we keep, until the lock outlasts it.
  const ProcessHandle* listener_ = nullptr;
  std::string moved_to_;    // the file's path, if a move to another directory has ended the hold
  bool was_asked_ = false;  // a klock has waited for the release
  Fd question_;  // a klock's connection that asks about the file's lock; closing it means "released"
};

}  // namespace klock
