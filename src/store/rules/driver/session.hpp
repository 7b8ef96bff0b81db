// SPDX-License-Identifier: MIT
// One claim's connection to a backend, first as waiter and then as holder. The session applies the rules,
// repeats what has to be repeated, and decides when the connection is kept. See SessionAcquisition and Hold
// for the contracts.
#pragma once

#include "store/rules/driver/transaction.hpp"

#include <memory>

namespace klock::rules {

class Session final : public Hold, Pipelined {
 public:
  // `pipeline` is for ConnectionUse::always_shared.
  Session(std::unique_ptr<Backend> backend, Claim claim, std::shared_ptr<Pipeline> pipeline = {});

  void begin(bool enqueue, Instant deadline, Interrupt interrupt);
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt);
  // After a write whose outcome is unknown, it may take a second even if `deadline` is earlier.
  void cancel(const WaitEnd& end, Instant deadline);

  Result<Renewal> check(Extend extend, Instant deadline, Interrupt interrupt) override;
  Pipelined* pipelined() override { return pipeline_ ? this : nullptr; }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  Result<ReleaseResult> release(const HoldEnd& end, Instant deadline, Interrupt interrupt) override;
  Status set_command_started(bool started) override;
  void prepare_fork() override { backend_->disconnect(); }

 private:
  void queue_check(Extend extend) override;
  void queue_release(const HoldEnd& end) override;
  template <class Reply, class Rule>
  Result<Reply> apply(const Query& query, Limits limits, Rule rule);

  template <class Rule>
  auto decide(const Record& record, const Rule& rule);
  template <class Rule>
  void queue(Query query, Rule rule);
  Query whole_record() const;
  Query record_with_mark() const;
  Query own_entries() const;
  bool is_waiting() const;
  void settle_as_holder(Limits limits);
  Result<Renewal> try_renewal(Extend extend, Limits limits);
  Result<bool> has_news(Limits limits);
  Result<Wake> sleep_as_holder(Instant until, Interrupt interrupt);
  Result<Wake> wait_as_holder(Instant until, Interrupt interrupt);
  Result<Release> try_release(const HoldEnd& end, Limits limits);
  Result<ReleaseResult> await_release(Limits limits);

  const std::unique_ptr<Backend> backend_;
  const std::shared_ptr<Pipeline> pipeline_;
  std::shared_ptr<Transaction> queued_;
  Caller caller_;
  Duration read_time_{};  // of the last read for a rule
  Tries tries_;
  std::optional<Instant> next_poll_;      // when a holder that is not listening looks for a stop request
  std::optional<Instant> early_renewal_;  // see sleep_as_holder()
  std::optional<bool> is_crowded_;        // a holder asks once, after its first look
};

}  // namespace klock::rules
