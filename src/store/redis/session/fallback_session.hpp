// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"
#include "store/redis/session/script_session.hpp"
#include "store/redis/session/transaction_session.hpp"

#include <memory>
#include <string>
#include <utility>

namespace klock::redis {

// LockSession by scripts, or by plain commands as soon as the server says that this user may not run any.
class FallbackSession final : public LockSession {
 public:
  FallbackSession(const Topology& topology, const std::string& prefix, Claim claim)
      : topology_(topology), prefix_(prefix), scripted_(topology, prefix, std::move(claim)) {}

  void begin(bool enqueue, Instant deadline, Interrupt interrupt) override;
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override;
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  void withdraw(Instant deadline) override;
  Result<Renewal> renew(Instant deadline, Interrupt interrupt) override;
  Result<Renewal> confirm(Instant deadline, Interrupt interrupt) override;
  Result<Released> release(Instant deadline, Interrupt interrupt) override;
  Result<Released> complete(Instant deadline, Interrupt interrupt) override;
  Status count_min_hold(bool counts) override;
  void explain_end(EventKind kind, std::string reason) override;
  void set_result(RunResult result) override;
  void note_lost(const std::string& reason) override;
  std::optional<StopRequest> stop_at_release() const override {
    return plain_ ? plain_->stop_at_release() : scripted_.stop_at_release();
  }

 private:
  template <class Call>
  auto with_fallback(const Call& call);

  const Topology topology_;
  const std::string prefix_;
  ScriptSession scripted_;
  std::unique_ptr<TransactionSession> plain_;
  // What a plain session has to be told when it takes over.
  bool min_hold_counts_ = false;
  EventKind end_kind_ = EventKind::gave_up;
  std::string end_reason_;
  RunResult result_ = RunResult::none;
};

}  // namespace klock::redis
