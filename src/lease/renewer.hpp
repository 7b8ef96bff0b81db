// SPDX-License-Identifier: MIT
// The thread that keeps a lease alive while the work runs, and the events that it reports.
#pragma once

#include "lease/lock_store.hpp"
#include "util/fd.hpp"
#include "util/threads/mutex.hpp"
#include "util/threads/parked_thread.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace klock {

// The events that the renewal thread reports, in order. Renewal ends after Lost. It goes on after StopAsked,
// as the holder may have to wait for work that cannot be stopped.
struct Trouble {
  Error error;
  Instant deadline;
};                    // Trouble: renewals have begun to fail; the lease still runs until `deadline`
struct Recovered {};  // renewed again after trouble
struct Reclaimed {};  // the record was missing and has been restored
struct Lost {
  std::string why;
  std::optional<StopRequest> removed = {};
  std::shared_ptr<const Holder> now = {};  // who has the lock now, if that is known
  bool expired = false;                    // no renewal was confirmed in time
};
struct StopAsked {
  StopRequest request;
};
using RenewalEvent = std::variant<Trouble, Recovered, Reclaimed, Lost, StopAsked>;

// The pause before we try again to start a thread.
inline constexpr Duration k_start_again = std::chrono::milliseconds(100);

// When `lease` is to be renewed for the first time, and after a renewal that has begun at `asked_at`. k_never
// if it has no end.
Instant first_renewal(const Lease& lease, Duration ttl);
Instant next_renewal(const Lease& lease, Duration ttl, Instant asked_at);

// What the tries to renew a lease have shown so far: how long the next may take, and why the lease has ended.
class RenewalTries {
 public:
  explicit RenewalTries(Duration ttl) : ttl_(ttl) {}

  // Says how long before the end of the lease the work is stopped.
  void set_stop_margin(Duration margin) { stop_margin_ = margin; }
  // When a try that begins `now` has to end. `deadline` is that of the lease.
  Instant end_of_try(Instant now, Instant deadline) const;
  // `error` is nullptr after a success. Returns whether that changes in_trouble().
  bool note_try(Instant begun, const Error* error);
  void note_wake_up(Instant now, Instant due);

  bool in_trouble() const { return in_trouble_; }
  std::string why_expired() const;  // for the user

 private:
  const Duration ttl_;
  Duration stop_margin_{};
  bool in_trouble_ = false;
  std::string own_fault_;   // why the last renewal failed, if this host was the cause
  Duration overslept_{};    // how late we last woke up; 0 if at most 1 s, or while renewals fail
  Duration answer_time_{};  // how long the last try took; 0 if it got no sign of life from the server
};

// The loss that a renewal has found, if any.
std::optional<Lost> loss_in(const Renewal& renewal);

// Keeps a lease alive from its own thread. Renews after renewal_interval() and waits in wait_for_change() in
// between, so that a stop request arrives at once. While the Renewer exists, nobody else may use the hold. A
// failed renewal is retried until the deadline. The hold is lost on NotMine, on Gone, and when the deadline
// passes.
class Renewer {
 public:
  // `on_extended` is called from the thread with each confirmed new deadline; it must not block.
  Renewer(Hold& hold, Lease lease, Duration ttl, std::function<void(Instant)> on_extended);
  ~Renewer();  // calls stop()

  // When the first renewal is due, so that the thread must be running by then; k_never if there is no lease.
  Instant first_due() const { return first_renewal(lease_, ttl_); }

  // Says how long before the end of the lease the work is stopped. Call it before start().
  void set_stop_margin(Duration margin) { tries_.set_stop_margin(margin); }

  // Reports only Lost and StopAsked. Call it before start().
  void report_ends_only() { ends_only_ = true; }

  // Makes the Renewer use `thread` instead of a thread of its own. `thread` must outlive the Renewer, and
  // stays parked unless start() is called. Call this before reserve() and start().
  void use_thread(ParkedThread& thread) { thread_ = &thread; }

  // Creates the thread in advance, so that start() cannot fail. Call it before anything relies on the lease.
  // The hold is not used until start(). Does nothing for a hold that needs no renewal. Errors: system.
  Status reserve();

  // Starts renewing. The thread does not touch the hold before `from`. Errors: system.
  Status start(Instant from = {});

  // Like start(), for use after reserve(). Returns false if no thread could be created for a hold that needs
  // no renewal. In that case this call has checked for stop requests itself (see take_events()), and the
  // caller should repeat it after k_start_again.
  bool start_or_poll();

  // Checks once, in the calling thread, for a stop request or a loss of the hold; takes microseconds. Does
  // nothing if the renewal thread has started, or if the hold needs renewals (only kernel locks are polled).
  void poll_now();

  // Interrupts a renewal in flight and joins: when it returns nothing more will be sent. Idempotent.
  void stop();

  int event_fd() const { return events_ready_.get(); }  // readable while take_events() has something
  std::vector<RenewalEvent> take_events();

  // The last confirmed deadline; call it after stop().
  Instant deadline() const { return lease_.deadline; }
  // The reason to show to the user if deadline() has passed; call it after stop().
  std::string why_expired() const { return tries_.why_expired(); }

 private:
  Status make_thread();
  void run();
  bool wait_until_due(Instant due);
  bool renew_once(Instant now);
  void report(RenewalEvent event);

  Hold& hold_;
  Lease lease_;
  const Duration ttl_;
  const std::function<void(Instant)> on_extended_;
  RenewalTries tries_{ttl_};
  bool ends_only_ = false;
  bool started_ = false;
  bool asked_ = false;
  Fd stop_requested_;
  Fd events_ready_;
  Mutex mutex_;
  std::vector<RenewalEvent> events_ KLOCK_GUARDED_BY(mutex_);
  ParkedThread own_thread_;
  ParkedThread* thread_ = &own_thread_;
};

}  // namespace klock
