// SPDX-License-Identifier: MIT
#pragma once

#include "app/acquire/overdue.hpp"
#include "app/context.hpp"
#include "app/requests.hpp"
#include "app/run/supervisor.hpp"
#include "flock/flock_file.hpp"
#include "flock/keeper_socket.hpp"
#include "proc/file_locks.hpp"

namespace klock {

// A line written for flock(1) takes two locks: flock(2) on its file, and then the lock of that path in the
// store. This is the first one, and what it means for the second. For the main thread only.
class FlockInvocation {
 public:
  // The arguments must outlive it. Unless the line succeeds, its end gives back what it has locked.
  FlockInvocation(const FlockRequest& request, const Context& context, FlockFile& file, int stop_signal);
  ~FlockInvocation();
  FlockInvocation(const FlockInvocation&) = delete;
  FlockInvocation& operator=(const FlockInvocation&) = delete;

  // Blocks like FlockFile::lock(). nullopt: locked; else the exit status, and all has been said.
  Result<std::optional<int>> lock_file();

  // The rest is for the time after that. False for a pipe, and for a descriptor that has its keeper already.
  bool needs_store() const { return !name_.empty(); }
  RunRequest store_request() const;
  int fd() const { return file_.fd(); }
  // Then the file's lock alone excludes, and the store only shows the hold.
  bool is_host_only() const { return context_.store->capabilities().host_only; }
  bool is_inherited() const { return file_.is_inherited(); }

  // Leaves the store what is left of -w.
  void fit(WaitPolicy& policy) const;
  // As flock(1), these say nothing without --verbose.
  void on_busy(const Busy& busy) const;
  void on_acquired();

  // Instead of a command: see keep_hold(). `shell` has the descriptor too.
  Error become_keeper_of(const Context& context, HeldLock& lock, const Token& token, pid_t shell,
                         const Fd& ready);

  // After the command. True: other processes still have the file's lock, and a keeper has taken `hold` over.
  // If klock has stopped the command, they are stopped too; that blocks for kill-after. Precondition: the
  // guard has been reaped.
  bool hand_over(const Context& context, HeldLock& lock, const Token& token, const JobOutcome& end);

  // In the guard, once klock and the command are dead. True: the caller's descriptor is still locked, and a
  // keeper has taken the hold over. If no keeper can, the descriptor is unlocked.
  bool hand_over_in_guard(const Context& context, const Claim& claim);

  // Stops what the command has left behind with the file's lock, by `deadline`. Also for the guard.
  void stop_left_behind(Instant deadline) const;

 private:
  bool is_shared() const { return request_.mode == Mode::shared; }
  std::string place() const { return context_.store->describe() + " " + context_.settings.prefix.value; }
  Result<std::optional<int>> await_file();
  Result<std::optional<int>> await_busy_file();
  Result<std::optional<int>> await_descriptor();
  Result<std::optional<int>> settle(const Keepers& keepers);
  void adopt_holds_of_callers(const Keepers& keepers) const;
  bool has_overdue_holder();
  bool is_left_to_others();
  bool start_keeper(const Context& context, HeldLock& lock, const Token& token);
  int report_busy_file() const;

  const FlockRequest& request_;
  const Context& context_;
  FlockFile& file_;
  const int stop_signal_;
  const pid_t caller_ = file_.is_inherited() ? getppid() : 0;  // shares the descriptor
  const Instant begun_ = BootClock::now();
  const Instant limit_;
  std::string path_;              // the real one
  std::string name_;              // in the store
  std::optional<FileLock> lock_;  // nullopt: /proc does not show it
  Overdue overdue_;
  bool give_back_ = false;
};

}  // namespace klock
