// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"
#include "util/fd.hpp"
#include "util/mutex.hpp"
#include "util/parked_thread.hpp"

#include <functional>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace klock {

// The events that the renewal thread reports, in order. Renewal ends after Lost, and with WhenAsked::end also
// after StopAsked.
struct Trouble {
  Error error;
  Instant deadline;
};                    // renewal fails for now; the lease still runs until `deadline`
struct Recovered {};  // renewed again after trouble
struct Reclaimed {};  // the record was missing and has been restored
struct Lost {
  std::string why;
  std::optional<StopRequest> removed = {};
  std::optional<Holder> now = {};  // who has it instead, if that is known
  bool expired = false;            // no renewal was confirmed in time
};
struct StopAsked {
  StopRequest request;
};
using RenewalEvent = std::variant<Trouble, Recovered, Reclaimed, Lost, StopAsked>;

// The pause before we try again to start a thread.
inline constexpr Duration k_start_again = std::chrono::milliseconds(100);

// Keeps a lease alive from its own thread. Renews after renewal_interval() and waits in wait_for_change() in
// between, so that an order to stop arrives at once. While it exists, nobody else may use the hold. A
// failed renewal is retried until the deadline. The hold is lost on NotMine, on Gone, and when the deadline
// passes.
class Renewer {
 public:
  enum class WhenAsked { end, go_on };  // what to do when asked to stop

  // `on_extended` is called from the thread with each confirmed new deadline; it must not block.
  Renewer(Hold& hold, Lease lease, Duration ttl, std::function<void(Instant)> on_extended,
          WhenAsked when_asked = WhenAsked::end);
  ~Renewer();  // stop()

  // The latest time by which the thread must be running.
  Instant first_due() const;

  // Reports only Lost and StopAsked. Call it before start().
  void report_ends_only() { ends_only_ = true; }

  // Renews in `thread`, which must outlive this, and which stays parked unless start() is called. Call it
  // first.
  void use_thread(ParkedThread& thread) { thread_ = &thread; }

  // Creates the thread in advance, so that start() cannot fail. Call it before anything relies on the lease.
  // The hold is not used until start(). Does nothing for a hold that needs no renewal. Errors: system.
  Status reserve();

  // Starts renewing. Errors: system.
  Status start();

  // Like start(), after reserve(). False: no thread could be created for a hold that needs no renewal, so
  // this call has checked for orders itself (see take_events()). Call it again after k_start_again.
  bool start_or_look();

  // Only checks for orders, while the thread has not started. Takes microseconds. Does nothing for a hold
  // with a lease.
  void look();

  // Interrupts a renewal in flight and joins: when it returns nothing more will be sent. Idempotent.
  void stop();

  int event_fd() const { return events_ready_.get(); }  // readable while take_events() has something
  std::vector<RenewalEvent> take_events();

  // The last confirmed deadline; call it after stop().
  Instant deadline() const { return lease_.deadline; }
  // The message for the case that this deadline has passed; call it after stop().
  std::string why_expired() const;

 private:
  Status make_thread();
  void run();
  bool rest(Instant due);
  Instant due_from(Instant confirmed) const;
  void note_awake(Instant now, Instant due);
  bool renew_once(Instant now);
  void report(RenewalEvent event);

  Hold& hold_;
  Lease lease_;
  const Duration ttl_;
  const std::function<void(Instant)> on_extended_;
  const WhenAsked when_asked_;
  bool ends_only_ = false;
  bool started_ = false;
  bool asked_ = false;
  bool in_trouble_ = false;
  std::string own_fault_;  // why the last renewal failed, if this host was the cause
  Duration overslept_{};   // how much later than planned we woke up
  Fd stop_requested_;
  Fd events_ready_;
  Mutex mutex_;
  std::vector<RenewalEvent> events_ KLOCK_GUARDED_BY(mutex_);
  ParkedThread own_thread_;
  ParkedThread* thread_ = &own_thread_;
};

}  // namespace klock
