// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"
#include "lease/wait_loop.hpp"
#include "util/parked_thread.hpp"

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace klock {

struct HeldLock {
  std::string name;
  std::unique_ptr<Hold> hold = {};
  Lease lease = {};        // its deadline is the last confirmed one
  bool lost = false;       // nothing of ours is left to release
  bool succeeded = false;  // for a keeper that takes the hold over; see HoldEnd
  std::unique_ptr<ParkedThread> thread = std::make_unique<ParkedThread>();  // for the renewals
};

// The locks of one run: NAME, and those of --also. They are taken in the order of their keys, which prevents
// deadlock. A run gets all of them or none.
class LockSet {
 public:
  // Called with the holder that we wait for; see WaitObserver.
  using Observer = std::function<Instant(const std::string& name, const Busy& busy)>;

  // `claims`: NAME's first; one for each key. All have the same token, ttl and mode.
  LockSet(LockStore& store, std::vector<Claim> claims);

  // See Acquisition::begin() and cancel().
  void begin(bool enqueue, Instant deadline, Interrupt interrupt);
  void cancel(Instant deadline);

  // Waits for all of them. A Lease is NAME's. Those that are held already are renewed while we wait for
  // another one; when one of them is lost, all are released and the wait starts over; when its holder (we) is
  // asked to stop, that is an error (forced). Otherwise see acquire() in lease/wait_loop.hpp: unless the
  // result is a Lease, nothing is held.
  Result<AcquireResult> acquire(const WaitPolicy& policy, Interrupt interrupt, const Observer& observer);

  // Releases all locks after a Lease that will not be used. Best effort: a lock that can't be released ends
  // with its lease.
  void give_up(const std::string& why);

  // Which lock the last acquire() ended at: for messages.
  const std::string& last_name() const { return last_name_; }

  // In the order in which they were taken. Valid after a Lease.
  std::vector<HeldLock>& held() { return locks_; }
  HeldLock& first() { return locks_[first_]; }  // NAME
  bool is_first(const HeldLock& lock) const { return &lock == &locks_[first_]; }
  const Lease& lease() const { return locks_[first_].lease; }
  Instant deadline() const;                        // of the lease that ends first
  void add_descriptor(int fd) { other_fd_ = fd; }  // of a kernel lock outside the store

  // These call the functions of the same names for each Hold.
  std::vector<int> descriptors() const;
  Status set_command_started(bool started);
  void do_deferred_work();

 private:
  Result<AcquireResult> take_all(const WaitPolicy& policy, Interrupt interrupt, const Observer& observer,
                                 bool& again);
  Result<AcquireResult> take(std::size_t index, const WaitPolicy& policy, Interrupt interrupt,
                             const WaitObserver& observer);
  void release_first(std::size_t count, Instant limit, const std::string& why);
  void start_over(std::size_t count);

  LockStore& store_;
  std::vector<Claim> claims_;                               // sorted by key
  std::vector<std::unique_ptr<Acquisition>> acquisitions_;  // in the same order
  std::vector<HeldLock> locks_;                             // likewise
  std::size_t first_ = 0;                                   // NAME
  std::string last_name_;
  int other_fd_ = -1;
};

}  // namespace klock
