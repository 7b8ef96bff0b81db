// SPDX-License-Identifier: MIT
// A lock that has been asked for: single attempts to take it, and the place in its queue. wait_loop.hpp
// combines these steps into a whole wait.
#pragma once

#include "lease/hold.hpp"

#include <cstddef>
#include <memory>
#include <utility>

namespace klock {

// The outcomes of an attempt to take a lock.
struct Busy {
  std::optional<Holder> holder = {};  // nullopt: taken, but nothing is known of the holder
  bool cooldown = false;              // nobody runs; --min-hold keeps the name taken
  std::size_t ahead = 0;              // waiters before us
  Instant retry_at = k_never;         // attempt again by then even if nothing has woken us
  bool full = false;                  // we were not queued, because Claim::max_waiters others are waiting
  std::string why_polling = {};       // why we must poll instead of being woken
  Instant reclaim_end{};    // the store has lost data, and until then holders may take their locks back
  bool is_offline = false;  // we give up our connection, so any request before `retry_at` costs a login
  std::optional<Pause> pause = {};  // nobody may wait; the caller has to cancel
};
// The work is done already (Claim::once): nothing is held.
struct Completed {
  Mark mark;
};
using Attempt = std::variant<Lease, Busy, Completed, Interrupted>;

// Why a waiter leaves the queue, for the log. `kind` is gave_up or timed_out.
struct WaitEnd {
  EventKind kind = EventKind::gave_up;
  std::string reason = {};
};

// The acquisition of one claim, from LockStore::acquire(). For threads, deadlines and errors the rules of
// Hold apply.
class Acquisition {
 public:
  virtual ~Acquisition() = default;

  // Optional: starts the first attempt without waiting for the answer, so that the caller can do other
  // start-up work meanwhile. It starts no thread, so the caller may fork. A failure shows in attempt(). For
  // Claim::is_item only a HoldRequest may call it.
  virtual void begin(bool /*enqueue*/, Instant /*deadline*/, Interrupt /*interrupt*/) {}

  // Takes the lock if it is free and no waiter is ahead of us. A success whose reply was lost is recognised
  // by the token. After Busy with `enqueue` we are in the queue, and a later attempt keeps our place, even
  // over a new connection. Without `enqueue`, or if the queue is `full`, nothing is left behind. The mark
  // of Claim::once is checked in the same atomic step. Errors: unreachable (LOADING and the like are retried
  // until `deadline`), refused, protocol, system, unsafe (Claim::wait_replicas; the lock is released again),
  // config (the lock is held with a different Claim::slots, or an ancestor holds it shared and we want it
  // exclusively). An attempt after a Lease renews that hold, or starts anew if the hold has ended.
  virtual Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) = 0;

  // After Busy with `enqueue`: blocks until another attempt() may succeed.
  virtual Result<Wake> wait_for_change(Instant until, Interrupt interrupt) = 0;

  // Leaves the queue. Passes the lock on if it was granted to us meanwhile. Best effort.
  virtual void cancel(const WaitEnd& end, Instant deadline) = 0;

  // The hold that attempt() has returned a Lease for. No other call may follow.
  virtual std::unique_ptr<Hold> take_hold() = 0;
};

// The Acquisition of a store whose waiter and holder share one connection. `Session` is a Hold that also has
// begin(), attempt() and cancel(). Its wait_for_change() serves both the waiter and the holder.
template <class Session>
class SessionAcquisition final : public Acquisition {
 public:
  explicit SessionAcquisition(std::unique_ptr<Session> session) : session_(std::move(session)) {}

  void begin(bool enqueue, Instant deadline, Interrupt interrupt) override {
    session_->begin(enqueue, deadline, interrupt);
  }
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    return session_->attempt(enqueue, deadline, interrupt);
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return session_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override { session_->cancel(end, deadline); }
  std::unique_ptr<Hold> take_hold() override { return std::move(session_); }

 private:
  std::unique_ptr<Session> session_;
};

}  // namespace klock
