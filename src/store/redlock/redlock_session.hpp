// SPDX-License-Identifier: MIT
// Takes, renews and releases one lock on several independent Redis servers, of which a majority decides.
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

// A session is first a waiter and then a holder. There is no queue: a waiter tries again after pauses of
// random length. The lock is held only once a majority of the configured servers has stored its fence (the
// greatest that they proposed); otherwise the votes are given back at once. The lease is counted from before
// the first server was asked. Source: "Distributed Locks with Redis" (the Redlock algorithm), redis.io.
class RedlockSession final : public Hold {
 public:
  RedlockSession(const RedlockUrl& url, const std::string& prefix, Claim claim);

  // SessionAcquisition calls begin(), attempt() and cancel(). begin() does nothing, because voting needs
  // threads and the caller may still fork.
  void begin(bool, Instant, Interrupt) {}
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt);
  void cancel(const WaitEnd& end, Instant deadline);

  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  Result<Renewal> check(Extend extend, Instant deadline, Interrupt interrupt) override;
  Result<ReleaseResult> release(const HoldEnd& end, Instant deadline, Interrupt interrupt) override;
  Status set_command_started(bool started) override;
  void prepare_fork() override { servers_.stop(); }

 private:
  // The result of one round of voting. nullopt: a majority has answered, but we did not get the lock.
  using Try = Result<std::optional<Attempt>>;

  Enough enough_votes(const Answers<Attempt>& votes) const;
  void remember_silent(const Answers<Attempt>& votes);
  Try try_once(Instant deadline, Interrupt interrupt);
  Try settle(const Election& election, Instant sent, Interrupt interrupt);
  Lease joined(const Answers<Attempt>& votes, const Election& election);
  Result<Attempt> busy(bool enqueue, Instant deadline);
  Instant return_votes(Instant deadline);
  void log_event(EventKind kind, const std::string& reason, Instant deadline);
  void release_lost(const HoldEnd& end, Instant deadline);
  Milliseconds waited() const;
  std::optional<std::uint64_t> settled_fence() const;  // nullopt unless we have a hold that is not joined
  Enough with_all_of_ours(const std::vector<bool>& answered) const;

  const Claim claim_;
  const std::vector<std::string> names_;  // the servers' names, for messages
  const Duration server_time_;            // the time limit for one server's answer
  Servers<redis::ScriptSession> servers_;
  std::vector<bool> ours_;             // for each server: it has confirmed our vote, hold or join
  std::vector<bool> unheard_;          // for each server: it has not answered, but may have voted for us
  std::vector<Instant> silent_until_;  // for each server: until when enough_votes() does not wait for it
  std::vector<bool> lacking_;          // for each server: it lacked the hold at a confirmed renewal
  std::optional<Holder> holder_;       // the other holder that the last try has found
  bool cooldown_ = false;
  bool holding_ = false;
  bool fence_restarted_ = false;
  std::uint64_t fence_ = 0;  // the fence of our own hold; see settled_fence()
  int early_renewals_ = 0;   // early renewals still to make, for a new hold that some servers lack
  bool joined_ = false;      // we have joined an ancestor's hold
  bool asked_ = false;       // we have asked for votes, so there may be some to give back
  std::optional<Instant> waiting_since_;
  Backoff pauses_;
  int crowding_ = 1;  // a factor for the pauses, which doubles when our try collides with a rival's
  bool command_started_ = false;
};

}  // namespace klock::redlock
