// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"
#include "store/redis/client/client.hpp"
#include "store/redis/schema/keys.hpp"
#include "store/redis/schema/record.hpp"
#include "store/redis/session/transaction_log.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace klock::redis {

// A waiter and then a holder, for a user who may not run scripts: exclusive locks by SET NX PX, with WATCH,
// MULTI and EXEC around whatever depends on what is there ("Distributed Locks with Redis"; "Transactions",
// Optimistic locking). The same keys and entries as the scripts use, so that both see each other. There is no
// queue: waiters poll, and the first one after a release gets the lock. A grant to our token, from when we
// could still run scripts, counts as a free lock. TransactionLog writes the log and the statistics. These
// need scripts and are refused: other modes, Claim::max_waiters, wait_replicas, and joining an ancestor's
// hold.
class TransactionSession final : public Hold {
 public:
  // `no_scripts`: why scripts are not available.
  TransactionSession(const Topology& topology, const std::string& prefix, const Claim& claim,
                     Error no_scripts);

  // As in Acquisition.
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt);
  void cancel(const WaitEnd& end, Instant deadline);

  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  Result<Renewal> check(Extend extend, Instant deadline, Interrupt interrupt) override;
  Result<ReleaseResult> release(const HoldEnd& end, Instant deadline, Interrupt interrupt) override;
  Status set_command_started(bool started) override;

 private:
  // A snapshot of the lock's keys.
  struct Seen {
    std::int64_t now_us = 0;
    bool is_taken = false;
    std::string type;
    std::string token;  // what a string holds
    std::string one;    // the token of one of several holders
    std::int64_t pttl = -2;
    std::optional<HoldEntry> entry;  // of our hold
    std::string request;             // an order to stop our hold
    std::string fence;               // the last one; "": unknown
    std::string first_waiter;        // its token
    std::int64_t joined_until = 0;   // the latest end of any run that has joined our hold
    std::optional<Marker> marker;

    const std::string& occupant() const { return one.empty() ? token : one; }
  };

  Io<Seen> seen_in(const std::vector<Reply>& replies) const;
  // What to write after a look.
  using Decide = std::function<Pipeline(const Seen&)>;
  // The last look, and the answers to what was written.
  struct Done {
    Seen seen;
    std::vector<Reply> answers;
  };
  Io<Done> look_and_write(const Decide& decide, bool in_order, Instant deadline, Interrupt interrupt);

  Error needs_scripts(const std::string& what) const;
  std::optional<Error> refusal() const;
  bool is_mine(const Seen& seen) const { return seen.is_taken && seen.token == claim_.token.value; }
  // Its holder has released it.
  static bool is_over(const Seen& seen) {
    return seen.entry && (seen.entry->state == k_cooldown || seen.entry->state == k_left);
  }
  // The process that keeps the hold does not know of our release.
  bool is_of_another() const { return !tried_ && claim_.by_token; }
  HoldEntry new_entry(const Seen& seen, const std::string& fence) const;
  std::optional<StopRequest> stop_request(const Seen& seen) const;
  Pipeline writes_of_take(const Seen& seen, const std::string& fence) const;
  Milliseconds renewed_life(const Seen& seen) const;
  Pipeline writes_of_renewal(const Seen& seen) const;
  Pipeline writes_of_release(const Seen& seen) const;
  Result<Attempt> not_taken(const Seen& seen, bool enqueue, Instant deadline, Interrupt interrupt);
  Result<Attempt> busy(const Seen& seen, Instant deadline, Interrupt interrupt);
  bool is_newest(const Seen& seen) const;
  bool is_older(const Seen& seen) const { return !older_.empty() && seen.occupant() == older_; }
  bool may_restore(const Seen& seen) const;
  bool finds_older(const Seen& seen, Instant deadline, Interrupt interrupt);
  Pipeline writes_of_restore(const Seen& seen) const;
  Result<Renewal> loss(const Seen& seen, Instant deadline, Interrupt interrupt);
  Io<ReleaseResult> release_once(Instant deadline, Interrupt interrupt);
  void try_release(Instant deadline);
  RunResult result() const { return result_of(claim_, command_started_, end_.succeeded); }
  std::optional<Holder> holder(const Seen& seen, Instant deadline, Interrupt interrupt);
  Event event(EventKind kind) const;
  void log_start(EventKind kind, Interrupt interrupt);
  void log_no_lock(EventKind kind, Interrupt interrupt);
  void log_release(const Seen& seen);
  void log_loss(const Seen& seen, const std::string& reason);
  void note_in_index(Milliseconds life, Instant deadline, Interrupt interrupt);
  void publish(const std::string& token, const char* message, Instant deadline);

  const Topology topology_;
  const Claim claim_;
  const Error no_scripts_;
  const LockKeys keys_;
  const std::string once_key_;
  bool command_started_ = false;
  bool may_read_part_ = true;  // of the lock's value
  bool tried_ = false;         // false: any hold with our token is kept by another process
  bool lost_ = false;          // so a release must not restore the hold
  bool release_sent_ = false;  // and the answer was lost
  std::string fence_;          // of our hold
  std::string older_;          // the token of a hold or grant from before ours that has come back
  Client client_;

  TransactionLog log_;
  std::optional<Instant> waiting_since_;
  std::optional<Instant> held_since_;  // of our own hold, until its end is logged
  Instant confirmed_at_{};             // the lease counts from then
  HoldEnd end_;                        // of the release or cancellation that is under way
};

}  // namespace klock::redis
