// SPDX-License-Identifier: MIT
// Acquires, renews and releases one exclusive lock with plain commands, for a user who may not run scripts.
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

// First a waiter and then a holder. It takes the lock with SET NX PX, and puts WATCH, MULTI and EXEC around
// every write that depends on a read (see "Distributed Locks with Redis", and optimistic locking under
// "Transactions", in Redis' documentation). It uses the same keys and entries as the scripts, so clients of
// both kinds see each other. TransactionLog writes the log and the statistics.
//
// There is no queue: waiters poll, and the first to poll after a release gets the lock. A grant to our token,
// from when we could still run scripts, counts as a free lock. What needs scripts is refused: the other
// modes, Claim::max_waiters, Claim::wait_replicas, and joining an ancestor's hold.
class TransactionSession final : public Hold {
 public:
  // `no_scripts`: why scripts are not available.
  TransactionSession(const Topology& topology, const std::string& prefix, const Claim& claim,
                     Error no_scripts);

  // Fails as attempt() does for a claim that needs scripts, but takes nothing.
  Status check_claim(Instant deadline, Interrupt interrupt);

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
    std::string token;   // the value of the lock's key, if it is a string
    std::string sharer;  // the token of one reader or slot holder, if there is any
    std::int64_t pttl = -2;
    std::optional<HoldEntry> entry;  // of our hold
    std::string request;             // the stop request for our hold; "": none
    std::string fence;               // the last fence; "": unknown
    std::string first_waiter;        // the token of the first waiter in the queue
    // When (wall time, ms) the last record of a run that has joined our hold expires; 0: there is no such
    // run.
    std::int64_t joined_until = 0;
    std::optional<Mark> mark;
    std::optional<Pause> pause;

    const std::string& occupant() const { return sharer.empty() ? token : sharer; }
  };

  Io<Seen> seen_in(const std::vector<Reply>& replies) const;
  // Decides from a snapshot what to write.
  using Decide = std::function<Pipeline(const Seen&)>;
  // The last snapshot, and the answers to what was written.
  struct Done {
    Seen seen;
    std::vector<Reply> answers;
  };
  Io<Done> read_and_write(const Decide& decide, bool in_order, Instant deadline, Interrupt interrupt);

  Error needs_scripts(const std::string& what) const;
  std::optional<Error> refusal() const;
  bool is_mine(const Seen& seen) const { return seen.is_taken && seen.token == claim_.token.value; }
  // Whether our hold was released already, and stays only for its cooldown or for joined runs.
  static bool is_over(const Seen& seen) {
    return seen.entry && (seen.entry->state == HoldState::cooldown || seen.entry->state == HoldState::left);
  }
  // Whether we were only given the hold's token (Claim::by_token) and did not take the lock ourselves.
  // Another process may then keep the hold, and has to be told of our release.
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
  void add_to_index(const Seen& seen, Milliseconds life, Instant deadline, Interrupt interrupt);
  void publish(const std::string& token, const char* message, Instant deadline);

  const Topology topology_;
  const Claim claim_;
  const Error no_scripts_;
  const LockKeys keys_;
  const std::string once_key_;
  bool command_started_ = false;
  bool may_read_part_ = true;  // read the lock's value with GETRANGE; false: with GET
  bool tried_ = false;         // attempt() has tried to take the lock; see is_of_another()
  bool lost_ = false;          // the hold is lost, so a release must not restore it
  bool release_sent_ = false;  // a release was sent, and no answer has come
  bool was_restored_by_release_ = false;
  bool needs_cancel_ = true;  // the server may have a hold of ours, or a wait to end in the log
  std::string fence_;         // of our hold
  // The token of a hold or grant from before ours, which is back because the server has loaded old data.
  std::string older_;
  Client client_;

  TransactionLog log_;
  std::optional<Instant> waiting_since_;
  std::optional<Instant> held_since_;  // when our own hold began; reset once its end is logged
  Instant confirmed_at_{};             // when the request that began or last renewed the lease was sent
  HoldEnd end_;                        // the reason for the release or cancellation that is under way
};

}  // namespace klock::redis
