// SPDX-License-Identifier: MIT
// Acquires the locks of one run (NAME and those of --also) as a unit: the run gets all of them or none.
#pragma once

#include "app/holds/held_locks.hpp"
#include "lease/wait_loop.hpp"
#include "util/interrupt_set.hpp"

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace klock {

// The locks are taken in the order of their keys, which prevents deadlock between runs.
class LockSet : public HeldLocks {
 public:
  // Called while we wait for the lock `name`. Returns when to call it again, like a WaitObserver.
  using Observer = std::function<Instant(const std::string& name, const Busy& busy)>;

  // Takes the place of LockStore::acquire().
  using Acquirer = std::function<std::unique_ptr<Acquisition>(const Claim& claim)>;

  // `claims` has one claim for each key, beginning with the claim for NAME. All have the same token, ttl and
  // mode.
  LockSet(LockStore& store, std::vector<Claim> claims);
  LockSet(Acquirer acquirer, std::vector<Claim> claims);

  // These call Acquisition::begin() and Acquisition::cancel() for the lock that is taken first.
  void begin(bool enqueue, Instant deadline, Interrupt interrupt);
  void cancel(Instant deadline);

  // Waits for all locks, and returns the Lease of NAME. With any other result nothing is held. Locks that we
  // already hold are renewed while we wait for the next. If such a lock is lost, all are released and the
  // wait starts over; if it gets a stop request, the result is an error (forced). For the rest see acquire()
  // in lease/wait_loop.hpp.
  Result<AcquireResult> acquire(const WaitPolicy& policy, Interrupt interrupt, const Observer& observer);

  // Releases all locks if acquire() has returned a Lease that the caller will not use. Best effort: a lock
  // that can't be released ends with its lease.
  void give_up(const std::string& why);

  // For messages: the name of the lock that acquire() has asked for last, or whose stop request ended the
  // wait.
  const std::string& last_name() const { return last_name_; }

  // Once acquire() has returned a Lease, held() has the locks in the order in which they were taken.
  HeldLock& first() { return locks_[first_]; }  // the lock NAME, whatever its place in held()
  bool is_first(const HeldLock& lock) const { return &lock == &locks_[first_]; }
  const Lease& lease() const { return locks_[first_].lease; }
  void add_descriptor(int fd) { other_fd_ = fd; }  // descriptors() also returns this `fd`

  // The next three functions call the Hold function of the same name for each lock.
  std::vector<int> descriptors() const;
  Status set_command_started(bool started);
  void do_deferred_work();

 private:
  Result<AcquireResult> take_all(const WaitPolicy& policy, Interrupt interrupt, const Observer& observer,
                                 bool& again);
  Result<AcquireResult> take(std::size_t index, const WaitPolicy& policy, Interrupt interrupt,
                             const WaitObserver& observer);
  void renew_while_waiting(InterruptSet& interrupts, std::size_t& watched);
  bool has_lost_unnoticed(std::size_t count, Interrupt interrupt) const;
  void release_first(std::size_t count, Duration time, const std::string& why);
  void start_over(std::size_t count);

  const Acquirer acquirer_;
  std::vector<std::unique_ptr<Acquisition>> acquisitions_;  // one for each lock
  std::size_t first_ = 0;                                   // the index of NAME
  std::string last_name_;
  int other_fd_ = -1;
};

}  // namespace klock
