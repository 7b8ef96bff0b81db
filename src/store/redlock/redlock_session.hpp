// SPDX-License-Identifier: MIT
#pragma once

#include "config/url/store_url.hpp"
#include "lease/lock_store.hpp"
#include "store/redis/session/script_session.hpp"
#include "store/redlock/decisions.hpp"
#include "store/redlock/servers.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace klock::redlock {

// LockSession over several independent servers: a majority of the configured servers decides. There is no
// queue: whoever waits tries again after pauses of random length. The lock is held only once a majority has
// stored its fence (the greatest that they proposed); otherwise the votes are given back at once. The lease
// is counted from before the first server was asked. Source: "Distributed Locks with Redis" (the Redlock
// algorithm), redis.io.
class RedlockSession final : public LockSession {
 public:
  RedlockSession(const RedlockUrl& url, const std::string& prefix, Claim claim);

  // Does nothing: whoever calls it may fork before attempt(), and there must be no threads then.
  void begin(bool enqueue, Instant deadline, Interrupt interrupt) override;
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override;
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  void withdraw(Instant deadline) override;
  Result<Renewal> renew(Instant deadline, Interrupt interrupt) override;
  Result<Renewal> confirm(Instant deadline, Interrupt interrupt) override;
  Result<Released> release(Instant deadline, Interrupt interrupt) override;
  Result<Released> complete(Instant deadline, Interrupt interrupt) override;
  Status count_min_hold(bool counts) override;
  void prepare_fork() override { servers_.stop(); }
  void explain_end(EventKind kind, std::string reason) override;
  void set_result(RunResult result) override { result_ = result; }
  void note_lost(const std::string& reason) override;
  std::optional<StopRequest> stop_at_release() const override { return stop_at_release_; }

 private:
  // The result of one try. nullopt: no result for the caller yet; another try may do better.
  using Try = Result<std::optional<Attempt>>;

  Enough enough_votes(const Answers<Attempt>& votes) const;
  void note_silent(const Answers<Attempt>& votes);
  Try try_once(Instant deadline, Interrupt interrupt);
  Try settle(const Election& election, Instant sent, Interrupt interrupt);
  Lease joined(const Answers<Attempt>& votes, const Election& election);
  Result<Attempt> busy(bool enqueue, Instant deadline);
  Instant return_votes(Instant deadline);
  void note(EventKind kind, const std::string& reason, Instant deadline);
  Result<Renewal> confirm_or_renew(bool extends, Instant deadline, Interrupt interrupt);
  Milliseconds waited() const;
  std::optional<std::uint64_t> settled_fence() const;  // of a hold of our own
  Enough with_all_of_ours(const std::vector<bool>& answered) const;

  const Claim claim_;
  const std::vector<std::string> names_;  // of the servers
  const Duration server_time_;            // the time limit for one server's answer
  Servers<redis::ScriptSession> servers_;
  std::vector<bool> ours_;             // which servers have confirmed our vote, hold, or what we have joined
  std::vector<bool> unheard_;          // which have not answered yet: they may have something of ours too
  std::vector<Instant> silent_until_;  // until then a split vote does not wait for it
  std::vector<bool> lacking_;          // which lacked the hold at a confirmed renewal
  std::optional<Holder> holder_;       // as the last try saw it
  bool cooldown_ = false;
  bool holding_ = false;
  bool fence_restarted_ = false;
  std::uint64_t fence_ = 0;  // while holding
  int early_renewals_ = 0;   // how many remain, for a new hold that some servers lack
  bool joined_ = false;      // an ancestor's hold
  bool asked_ = false;       // we have asked for votes, so there may be some to give back
  std::optional<Instant> waiting_since_;
  Backoff pauses_;
  std::optional<EventKind> end_kind_;
  std::string end_reason_;
  RunResult result_ = RunResult::none;
  std::optional<StopRequest> stop_at_release_;
  bool min_hold_counts_ = false;
};

}  // namespace klock::redlock
