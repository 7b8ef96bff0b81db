// SPDX-License-Identifier: MIT
// Acquires and holds a lock with scripts, and falls back to plain commands if the server forbids scripts.
#pragma once

#include "lease/lock_store.hpp"
#include "store/redis/session/script_session.hpp"
#include "store/redis/session/transaction_session.hpp"

#include <memory>
#include <string>
#include <utility>

namespace klock::redis {

// First a waiter and then a holder. It passes each call to a ScriptSession, and switches to a
// TransactionSession as soon as the server says that it has no scripts, or that this user may not run them.
class FallbackSession final : public Hold {
 public:
  FallbackSession(const Topology& topology, const std::string& prefix, Claim claim,
                  const IdleConnections& idle = {}, std::shared_ptr<ScriptPipeline> pipeline = {})
      : prefix_(prefix), scripted_(topology, prefix, std::move(claim), idle, std::move(pipeline)) {}

  // For SessionAcquisition.
  void begin(bool enqueue, Instant deadline, Interrupt interrupt);
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt);
  void cancel(const WaitEnd& end, Instant deadline);

  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  Result<Renewal> check(Extend extend, Instant deadline, Interrupt interrupt) override;
  Pipelined* pipelined() override { return plain_ ? nullptr : scripted_.pipelined(); }
  Result<ReleaseResult> release(const HoldEnd& end, Instant deadline, Interrupt interrupt) override;
  Status set_command_started(bool started) override;

 private:
  template <class Call>
  auto with_fallback(const Call& call);

  const std::string prefix_;
  ScriptSession scripted_;
  std::unique_ptr<TransactionSession> plain_;
  bool command_started_ = false;  // kept to pass it to a TransactionSession that takes over
};

}  // namespace klock::redis
