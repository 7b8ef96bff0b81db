// SPDX-License-Identifier: MIT
// The locks that a run holds, and their renewal from the first lease to the last release.
#pragma once

#include "lease/renewer.hpp"

#include <atomic>

namespace klock {

struct HeldLock {
  std::string name;
  std::unique_ptr<Hold> hold = {};  // nullptr until the lock is taken
  Lease lease = {};                 // lease.deadline is the last one that the store has confirmed
  Claim claim = {};
  bool lost = false;       // the hold counts as lost, whatever the store may say
  bool succeeded = false;  // the command succeeded; passed to a keeper that takes the hold over
  std::unique_ptr<ParkedThread> thread = std::make_unique<ParkedThread>();  // runs the renewals
};

struct RenewalOptions {
  // Gets the earliest deadline of all leases, in the thread that has renewed one. It must not block.
  std::function<void(Instant)> on_extended = {};
  Duration stop_margin{};          // see Renewer::set_stop_margin()
  bool reports_ends_only = false;  // see Renewer::report_ends_only()
};

// Each lock is renewed by a thread of its own, which needs the hold for itself. So whoever is going to block
// starts the renewals, and stops them before anybody uses a hold or reads a lease. All functions are for one
// thread, and only stop_renewing() blocks.
class HeldLocks {
 public:
  HeldLocks() = default;
  // For holds that another process or connection has taken. `lease` is what is known of each.
  HeldLocks(LockStore& store, const std::vector<Claim>& claims, const Lease& lease);

  std::vector<HeldLock>& held() { return locks_; }
  Instant deadline() const;  // the earliest of all leases

  // Begins a period of renewals, and forgets the events of the last one. No thread starts yet.
  void plan_renewals(RenewalOptions options = {});
  // Creates the threads in advance, so that no lease lacks one later. Errors: system.
  Status reserve_threads();
  // When start_renewing() is due: with the first renewal, or once a hold is old enough for a stop request.
  Instant start_due();
  // Renews and watches all locks that are taken by now. Returns false if a lock without a lease has got no
  // thread; see Renewer::start_or_poll().
  bool start_renewing();
  // A whole period for a task that is usually quick. Each lease gets a thread, which leaves the hold alone
  // until a renewal is due or `latest` has come: to interrupt its request would cost the connection. Errors:
  // system; those leases are not renewed then.
  Status keep_leases(Instant latest = k_never);
  void poll_now();  // see Renewer::poll_now()
  // Blocks until no thread uses a hold, and brings the leases up to date. Idempotent.
  void stop_renewing();

  struct Event {
    HeldLock& lock;
    RenewalEvent what;
  };
  std::vector<int> event_fds() const;  // one of them is readable while take_events() has something
  std::vector<Event> take_events();    // sets HeldLock::lost
  // After stop_renewing(): the loss of `lock`, for a caller that knows that its lease has run out.
  Lost expire(HeldLock& lock);

 protected:
  std::vector<HeldLock> locks_;  // those that are taken come first

 private:
  const std::vector<std::unique_ptr<Renewer>>& renewers();
  void extend(std::size_t lock, Instant deadline);

  RenewalOptions options_;
  std::vector<std::atomic<Instant>> deadlines_;     // each is written by the thread of its lock
  std::vector<std::unique_ptr<Renewer>> renewers_;  // declared last, so that they end before their holds
};

// A shorter hold needs no watch for stop requests.
inline constexpr Duration k_settled = std::chrono::seconds(1);

}  // namespace klock
