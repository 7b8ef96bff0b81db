// SPDX-License-Identifier: MIT
#include "app/flock/downgrade.hpp"

#include <algorithm>
#include <utility>

namespace klock {
namespace {

class Downgrade final : public Acquisition {
 public:
  Downgrade(LockStore& store, Claim claim, std::vector<Token> exclusive,
            std::function<Status()> end_exclusive)
      : store_(store),
        claim_(std::move(claim)),
        exclusive_(std::move(exclusive)),
        end_exclusive_(std::move(end_exclusive)),
        inner_(store.acquire(claim_)) {}

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    const Duration request_time = deadline - BootClock::now();
    const auto ask = [&] { return inner_->attempt(enqueue, BootClock::now() + request_time, interrupt); };
    auto outcome = ask();
    if (!end_exclusive_) return outcome;
    if (const Busy* busy = busy_in(outcome);
        busy != nullptr && may_follow_writer(*busy, deadline, interrupt)) {
      inner_->cancel({EventKind::gave_up, "it keeps the exclusive hold instead"}, deadline);
      claim_.ancestors.insert(claim_.ancestors.end(), exclusive_.begin(), exclusive_.end());
      inner_ = store_.acquire(claim_);
      outcome = ask();
    }
    if (!outcome || std::holds_alternative<Interrupted>(*outcome)) return outcome;
    KLOCK_CHECK(std::exchange(end_exclusive_, nullptr)());
    return busy_in(outcome) != nullptr ? ask() : std::move(outcome);
  }

  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return inner_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override { inner_->cancel(end, deadline); }
  std::unique_ptr<Hold> take_hold() override { return inner_->take_hold(); }

 private:
  static const Busy* busy_in(const Result<Attempt>& outcome) {
    return outcome ? std::get_if<Busy>(&*outcome) : nullptr;
  }

  // Whether a writer may get the lock before our place in the queue does. In doubt it may. A waiter that has
  // left meanwhile only makes us look at one that is behind us.
  bool may_follow_writer(const Busy& busy, Instant deadline, Interrupt interrupt) {
    if (busy.full || !busy.why_polling.empty()) return true;
    if (busy.ahead == 0) return false;
    const auto state = store_.inspect(claim_.lock, deadline, interrupt);
    if (!state || state->waiters.size() <= busy.ahead) return true;
    return std::any_of(state->waiters.begin(), state->waiters.begin() + std::ptrdiff_t(busy.ahead),
                       [](const Waiter& waiter) { return waiter.mode != Mode::shared; });
  }

  LockStore& store_;
  Claim claim_;
  const std::vector<Token> exclusive_;
  std::function<Status()> end_exclusive_;  // empty once it has been called
  std::unique_ptr<Acquisition> inner_;
};

}  // namespace

std::unique_ptr<Acquisition> acquire_as_downgrade(LockStore& store, Claim claim, std::vector<Token> exclusive,
                                                  std::function<Status()> end_exclusive) {
  return std::make_unique<Downgrade>(store, std::move(claim), std::move(exclusive), std::move(end_exclusive));
}

}  // namespace klock
