// SPDX-License-Identifier: MIT
// Acquires, renews and releases one lock with the Lua scripts, on the Redis server that is in charge.
#pragma once

#include "lease/lock_store.hpp"
#include "store/redis/client/client.hpp"
#include "store/redis/client/job_records.hpp"
#include "store/redis/schema/keys.hpp"
#include "store/redis/schema/script_replies.hpp"

#include <optional>
#include <string>

namespace klock::redis {

// First a waiter and then a holder. See scripts/acquire.lua, renew.lua and release.lua for what is atomic.
// The class also serves as one server's part of a Redlock (store/redlock), which uses vote(), assume_hold(),
// settle(), return_vote() and note() in place of begin(), attempt() and cancel().
class ScriptSession final : public Hold, Pipelined {
 public:
  // `pipeline` is for ConnectionUse::always_shared.
  ScriptSession(const Topology& topology, const std::string& prefix, Claim claim,
                const IdleConnections& idle = {}, std::shared_ptr<ScriptPipeline> pipeline = {});

  // For SessionAcquisition.
  void begin(bool enqueue, Instant deadline, Interrupt interrupt);
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt);
  void cancel(const WaitEnd& end, Instant deadline);

  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  Result<Renewal> check(Extend extend, Instant deadline, Interrupt interrupt) override;
  Pipelined* pipelined() override { return pipeline_ ? this : nullptr; }
  Result<ReleaseResult> release(const HoldEnd& end, Instant deadline, Interrupt interrupt) override;
  Status set_command_started(bool started) override;

  // Makes a release send the script's text at once. A Redlock stops waiting once the majority has answered,
  // so it would miss this server's NOSCRIPT.
  void expect_no_second_try() { client_.expect_no_second_try(); }
  // Asks for this server's vote. It is like attempt(), but takes no place in the queue and logs neither an
  // acquisition nor a timeout. From then on a renewal logs no loss, because one server alone does not decide
  // that a hold is lost.
  Result<Attempt> vote(Instant deadline, Interrupt interrupt);
  // Tells the session that the majority has given us the lock with this fence. Call it before renew() and
  // release(), because settle() may not have reached this server. With `adds`, renew() and release() also add
  // the hold to this server if the server has neither this hold nor a later one (Renewed::reclaimed).
  void assume_hold(std::uint64_t fence, bool adds);
  // Call it when the majority has given us the lock. It stores the fence, and logs that the lock was acquired
  // after `waited`. Returns false if this server has no vote or hold of ours. If our vote here has joined an
  // ancestor's hold, it gives the vote back and returns false too.
  Result<bool> settle(std::uint64_t fence, Milliseconds waited, Instant deadline, Interrupt interrupt);
  // Gives back a vote that won no majority, even one that is still in flight. Logs nothing, unless settle()
  // has logged the acquisition on this server.
  Result<Released> return_vote(Instant deadline, Interrupt interrupt);
  // Logs an event of our claim that the Redlock as a whole has decided, such as the start or end of a wait.
  Status note(EventKind kind, const std::string& reason, Milliseconds waited, Instant deadline,
              Interrupt interrupt);

  const Claim& claim() const { return claim_; }
  const Topology& topology() const { return client_.topology(); }
  // Why scripts are not available, once a call has found that out. That call has changed nothing.
  const std::optional<Error>& no_scripts() const { return client_.no_scripts(); }

 private:
  void queue_check(Extend extend) override;
  void queue_release(const HoldEnd& end) override;
  // Each `how`, like `begun_`, is a value of How.
  ScriptCall acquire_call(std::string_view how);
  ScriptCall renew_call(std::string_view ttl, std::string_view end_to_shorten = {});
  template <class Use>
  auto with_release_call(const HoldEnd& end, Instant begun, const Use& use);
  std::string_view whose() const;
  std::string_view if_gone() const;
  bool has_joined() const { return token_ != claim_.token.value; }
  Result<Attempt> take(std::string_view how, Instant deadline, Interrupt interrupt);
  Io<void> check_replicas(Instant deadline, Interrupt interrupt);
  Result<std::optional<Attempt>> on_reply(AcquireReply reply, std::string_view how);
  Busy busy(BusyReply reply, std::string_view how);
  Busy leave_time_to_reclaim();
  Instant when_to_poll(const Busy& busy, bool lacks_pubsub, Milliseconds free_in) const;
  Io<ReleaseResult> release_once(const HoldEnd& end, Instant deadline, Interrupt interrupt);
  void try_release(const HoldEnd& end, Instant deadline);
  Result<Wake> await_as_holder(Instant until, Interrupt interrupt);
  Result<Wake> listen(Instant until, Interrupt interrupt);
  Result<Wake> watch_connection(Instant until, Interrupt interrupt);

  const Claim claim_;
  const std::string job_start_ = job_argument(EventKind::acquired, claim_);
  const LockKeys keys_;
  const std::string once_key_;
  const std::string mode_;
  const std::string details_;
  const std::string ttl_;
  const std::string waiter_life_;
  const std::string max_waiters_;
  std::string token_;         // the token of the hold: ours, or that of the ancestor that we joined
  std::string hold_mode_;     // the mode of the hold that `token_` names
  std::string keep_;          // the lifetime (ms) of the mark of --once
  std::string number_ = "0";  // our number in the queue
  std::string fence_ = "0";
  std::string revoked_;  // keeps last_unanswered_release() alive for a ScriptCall
  bool command_started_ = false;
  bool loss_told_ = false;       // a renewal has found the hold lost, so release() need not log that
  bool one_of_several_ = false;  // part of a Redlock; see vote()
  bool adds_ = false;            // renew() and release() add a missing hold; see assume_hold()
  bool silent_ = false;          // the release is not logged
  const bool allows_eviction_;
  // Whether an attempt with How::no_wait sends a probe (role_check.hpp), as all other attempts do. It becomes
  // true when the script asks for a probe.
  bool always_probes_;
  std::optional<std::string_view> begun_;
  bool tried_ = false;    // this session has tried to take the lock; see whose()
  bool granted_ = false;  // we have a grant and have not claimed it yet
  bool holding_ = false;
  bool is_first_attempt_ = true;
  bool needs_cancel_ = true;       // the server may have a place, a grant or a hold of ours
  bool is_loss_unlogged_ = false;  // the last release has found no trace of the hold
  bool release_sent_ = false;
  Instant poll_at_ = k_never;  // when a "next" message from the server has told us to poll
  // Until then a lock whose queue the server has forgotten is left to its holder. It is k_never while we are
  // in the queue with Claim::reclaim, and nothing is forgotten.
  Instant reclaim_end_{};
  const std::shared_ptr<ScriptPipeline> pipeline_;
  std::optional<Instant> release_queued_;
  Client client_;
};

}  // namespace klock::redis
