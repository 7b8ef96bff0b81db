// SPDX-License-Identifier: MIT
// A claim that waits over a shared connection, and takes that connection along when it becomes a hold.
#pragma once

#include "store/postgres/postgres_backend.hpp"
#include "store/rules/driver/session.hpp"

namespace klock::postgres {

class PostgresAcquisition final : public Acquisition {
 public:
  PostgresAcquisition(std::unique_ptr<PostgresBackend> backend, Claim claim,
                      std::shared_ptr<rules::Pipeline> pipeline)
      : backend_(*backend),
        is_pipelined_(pipeline != nullptr),
        session_(
            std::make_unique<rules::Session>(std::move(backend), std::move(claim), std::move(pipeline))) {}

  void begin(bool enqueue, Instant deadline, Interrupt interrupt) override {
    session_->begin(enqueue, deadline, interrupt);
  }
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    backend_.join_connection();
    auto outcome = session_->attempt(enqueue, deadline, interrupt);
    // Only an answer can show that the budget has room for this waiter.
    if (!outcome) backend_.disconnect();
    return outcome;
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return session_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override { session_->cancel(end, deadline); }
  std::unique_ptr<Hold> take_hold() override {
    if (is_pipelined_)
      backend_.disconnect();
    else
      backend_.take_connection();
    return std::move(session_);
  }

 private:
  PostgresBackend& backend_;  // belongs to the session
  const bool is_pipelined_;
  std::unique_ptr<rules::Session> session_;
};

}  // namespace klock::postgres
