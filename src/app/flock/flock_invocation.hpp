// SPDX-License-Identifier: MIT
// `klock flock` takes two locks: first flock(2) on its file, and then the lock of the file's path in the
// store. FlockInvocation takes the file's lock, and ties the hold in the store to it.
#pragma once

#include "app/context.hpp"
#include "app/flock/periodic_check.hpp"
#include "app/flock/queued_reader.hpp"
#include "app/holds/command_outcome.hpp"
#include "app/holds/held_locks.hpp"
#include "app/locking/overdue.hpp"
#include "app/requests.hpp"
#include "flock/flock_file.hpp"
#include "flock/keeper_socket.hpp"
#include "flock/lock_probe.hpp"
#include "lease/wait_loop.hpp"
#include "proc/file_locks.hpp"
#include "proc/process_facts.hpp"
#include "util/files/byte_locks.hpp"

namespace klock {

// Prints flock's lines of --verbose. That may block, so a process that is to become a keeper must not do it.
void tell_time_to_lock(const FlockRequest& request, Instant begun);

// For the main thread only.
class FlockInvocation {
 public:
  // The arguments must outlive this object. If this object has locked the file, the destructor unlocks it,
  // unless on_acquired() was called. It also unlocks an inherited descriptor if hand_over() has found that
  // klock stopped the command for another cause than --max-hold. The time of -w counts from `begun`.
  FlockInvocation(const FlockRequest& request, const Context& context, FlockFile& file, int stop_signal,
                  Instant begun);
  ~FlockInvocation();
  FlockInvocation(const FlockInvocation&) = delete;
  FlockInvocation& operator=(const FlockInvocation&) = delete;

  // Locks the file, and blocks like FlockFile::lock(). Returns nullopt once the file is locked. Otherwise
  // returns the exit status, and has printed all messages. A descriptor whose keeper has an exclusive hold
  // becomes shared only in acquire(), unless there is a command.
  Result<std::optional<int>> lock_file();

  // The functions from here on are for use after lock_file(). needs_store() says whether the store's lock has
  // to be taken too. It is false for a file without a path (a pipe), for a descriptor that already has a
  // keeper (except with --job, --expect or --max-hold), and, if is_host_only(), for an inherited descriptor
  // whose lock /proc does not show.
  bool needs_store() const { return !name_.empty(); }
  RunRequest store_request() const;
  int fd() const { return file_.fd(); }
  // With a store of this host only, the file's lock does the excluding, and the store only displays the hold.
  bool is_host_only() const { return context_.store->capabilities().host_only; }
  bool has_time_limit() const { return context_.settings.max_hold.value > Duration::zero(); }
  bool is_inherited() const { return file_.is_inherited(); }
  bool passes_file() const { return !request_.close; }  // the command inherits the descriptor
  // Whether the file may stay locked while `process` outlives the command. True if /proc does not tell.
  bool may_keep_lock(const ProcessFacts& process) const;
  void close_file();  // see FlockFile::close(); closes the probe too

  // Opens the file a second time for a later keeper, because the command may change the file's owner or mode.
  // Returns that descriptor, or -1.
  int open_probe();

  // Limits the wait for the store's lock to the part of -w that the wait for the file has not used up. If
  // is_host_only(), `policy` does not wait at all. This object must outlive `policy`.
  void fit(WaitPolicy& policy);
  // Whether the wait has ended, as busy, because the store's holder may be waiting for us. The caller then
  // destroys this object, which unlocks the file, and starts again with the same passes_queue().
  bool was_deadlocked() const { return was_deadlocked_; }
  // Whether the line has given up for a pause or a cooldown whose end it has to await, without the file.
  bool has_to_await_store() const { return has_to_await_store_; }
  const std::string& name() const { return name_; }
  bool passes_queue() const { return passes_queue_; }  // for Claim::passes_queue, after lock_file()
  // Whether the line follows its descriptor's hold in another mode. That is no new work, which a pause would
  // stop.
  bool changes_mode() const { return changes_mode_; }
  void pass_queue() { passes_queue_ = true; }
  // Like LockStore::acquire(), for an invocation without a command. This object must outlive the result.
  std::unique_ptr<Acquisition> acquire(LockStore& store, const Claim& claim);
  // Like flock(1), prints only if verbose output was asked for, but warns of a writer that has interrupted a
  // downgrade.
  void on_busy(const Busy& busy);
  void on_acquired();  // from now on the destructor leaves the file locked
  void tell_time() const { tell_time_to_lock(request_, begun_); }

  // Turns this process into the keeper of `lock`, and returns only on failure; see keep_hold(). `shell` is
  // the process that shares the locked descriptor, or 0 if there is none or it cannot be seen.
  Error become_keeper_of(const Context& context, HeldLock& lock, const Claim& claim, pid_t shell,
                         const Fd& ready);

  // Call this after the command has ended and the guard is reaped. If other processes may still have the
  // file's lock, hands `lock` to a keeper (unless it is lost), and returns true if the keeper has taken it
  // over. If klock has stopped the command or got a stop request, stops those processes instead, which can
  // block for kill-after; a keeper then starts only if /proc hides a surviving child. The users of an
  // inherited descriptor are not stopped here. Resets `command`, but only once a keeper has relieved a guard
  // that is staying. Adds to `end` what the failure or delay of a keeper means for the outcome.
  bool hand_over(const Context& context, HeldLock& lock, const Claim& claim, CommandOutcome& end,
                 std::unique_ptr<GuardedCommand>& command);

  // Runs in the guard once the klock process and the command are dead. If the caller or a hidden process
  // still has the file's lock and the store has leases, hands the hold to a keeper; if that fails, unlocks
  // the descriptor. `deadline` is the last one that the store has confirmed. Returns true if a keeper has
  // taken the hold over.
  bool hand_over_in_guard(const Context& context, const Claim& claim, Instant deadline);

  // Stops the processes that the command has left behind and that still have the file's lock. They are killed
  // by `deadline`. If the descriptor is the caller's, only our descendants count. The guard may call this
  // too.
  // Returns whether a process has needed SIGKILL.
  bool stop_left_behind(Instant deadline) const;

 private:
  bool is_shared() const { return request_.mode == Mode::shared; }
  std::string place() const { return context_.store->url() + " " + context_.settings.prefix.value; }
  std::string fallback_place() const { return place() + " unavailable"; }
  LockName lock_named(const std::string& name) const { return {name, context_.settings.prefix.value + name}; }
  std::optional<pid_t> keeper_of(const FileLock& lock, const Keepers& keepers) const;
  bool gives_up_on_taker() const;
  bool await_turn();
  Result<std::optional<int>> await_file();
  Result<std::optional<int>> await_busy_file();
  Result<std::optional<int>> await_descriptor();
  Result<std::optional<int>> await_old_keepers(const Keepers& keepers);
  void adopt_holds_of_callers(const Keepers& keepers) const;
  bool may_hold_up_writer(const Keepers& keepers) const;
  void adopt_holds_of_pipeline(const Keepers& keepers) const;
  void avoid_waiting_for_ourselves(const Keepers& keepers);
  void put_successor_tag(const Holder& holder);
  void remove_successor_tag();
  LockState stored_state(Duration time) const;
  std::optional<Pause> stored_pause() const;
  void store_expectation() const;
  bool adopt_hold_of(pid_t keeper);
  bool has_overdue_holder();
  bool is_awaited_by_holder(Busy& busy);
  bool is_deadlocked(Busy& busy);
  bool follow_lock();
  bool is_left_to_others(bool was_stopped);
  bool start_keeper(const Context& context, HeldLock& lock, const Claim& claim, bool may_refuse);
  void end_without_keeper(const HeldLock& lock, CommandOutcome& end);
  void warn_of_other_users(CommandOutcome& end) const;
  int report_busy_file();
  Result<std::string> path_of_descriptor() const;
  Result<bool> defer_downgrade();
  Status downgrade_file(Instant limit);
  void warn_of_lost_downgrade();

  const FlockRequest& request_;
  const Context& context_;
  FlockFile& file_;
  const int stop_signal_;
  const pid_t caller_ = file_.is_inherited() ? getppid() : 0;  // the parent that shares the descriptor
  const pid_t klock_ = getpid();                               // stays the klock process in the guard
  const Instant begun_;
  const Instant limit_;
  std::string path_;                        // the file's real path
  std::string name_;                        // the lock's name in the store
  std::optional<FileLock> lock_;            // our lock on the file; nullopt: /proc does not show it
  std::optional<LockProbe> probe_;          // see open_probe()
  std::vector<ProcessFacts> left_behind_;   // see LockedFile::Options
  std::optional<ByteRange> successor_tag_;  // set only while we wait for the store
  std::vector<Token> exclusive_;            // for a deferred downgrade: the tokens of the exclusive hold
  Fd turn_;                                 // from await_turn() until the next change of the file's lock
  Overdue overdue_;
  QueuedReader queued_reader_;
  PeriodicCheck deadlock_check_{std::chrono::seconds(1)};
  PeriodicCheck long_wait_check_{k_long_wait};
  bool was_deadlocked_ = false;
  bool has_to_await_store_ = false;
  bool give_back_ = false;
  bool passes_queue_ = false;
  bool changes_mode_ = false;
  bool has_keeper_ = false;    // the descriptor had a keeper before, whose hold our command runs under
  bool is_downgrade_ = false;  // our descriptor had an exclusive lock, and we have not warned yet
};

}  // namespace klock
