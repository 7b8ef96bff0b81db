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

// LockSession for a user who may not run scripts: exclusive locks by SET NX PX, with WATCH, MULTI and EXEC
// around whatever depends on what is there ("Distributed Locks with Redis"; "Transactions", Optimistic
// locking). The same keys and entries as the scripts use, so that both see each other. There is no queue:
// waiters poll, and the first one after a release gets the lock. A grant to our token, from when we could
// still run scripts, counts as a free lock. TransactionLog writes the log and the statistics. These need
// scripts and are refused: other modes, Claim::max_waiters, wait_replicas, and joining an ancestor's hold.
class TransactionSession final : public LockSession {
 public:
  // `no_scripts`: why scripts are not available.
  TransactionSession(const Topology& topology, const std::string& prefix, const Claim& claim,
                     Error no_scripts);

  void begin(bool, Instant, Interrupt) override {}
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override;
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  void withdraw(Instant deadline) override;
  Result<Renewal> renew(Instant deadline, Interrupt interrupt) override;
  Result<Renewal> confirm(Instant deadline, Interrupt interrupt) override;
  Result<Released> release(Instant deadline, Interrupt interrupt) override;
  Result<Released> complete(Instant deadline, Interrupt interrupt) override;
  Status count_min_hold(bool counts) override;
  void explain_end(EventKind kind, std::string reason) override;
  void set_result(RunResult result) override { result_ = claim_.who.has_result ? result : RunResult::none; }
  void note_lost(const std::string& reason) override;
  std::optional<StopRequest> stop_at_release() const override { return stop_at_release_; }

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
  Result<Renewal> renew_or_confirm(bool extend, Instant deadline, Interrupt interrupt);
  bool is_newest(const Seen& seen) const;
  bool is_older(const Seen& seen) const { return !older_.empty() && seen.occupant() == older_; }
  bool may_restore(const Seen& seen) const;
  bool finds_older(const Seen& seen, Instant deadline, Interrupt interrupt);
  Pipeline writes_of_restore(const Seen& seen) const;
  Result<Renewal> loss(const Seen& seen, Instant deadline, Interrupt interrupt);
  Io<Released> release_once(Instant deadline, Interrupt interrupt);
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
  std::string marker_;  // to be left at the release; empty: none
  bool min_hold_counts_ = false;
  bool may_read_part_ = true;  // of the lock's value
  bool tried_ = false;         // false: any hold with our token is kept by another process
  std::optional<StopRequest> stop_at_release_;
  bool lost_ = false;          // so a release must not restore the hold
  bool release_sent_ = false;  // and the answer was lost
  std::string fence_;          // of our hold
  std::string older_;          // the token of a hold or grant from before ours that has come back
  Client client_;

  TransactionLog log_;
  std::optional<Instant> waiting_since_;
  std::optional<Instant> held_since_;  // of our own hold, until its end is logged
  Instant confirmed_at_{};             // the lease counts from then
  EventKind end_kind_ = EventKind::gave_up;
  std::string end_reason_;
  RunResult result_ = RunResult::none;
};

}  // namespace klock::redis
