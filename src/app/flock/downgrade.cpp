// SPDX-License-Identifier: MIT
// A lease covers the work at every moment, wherever the store stops answering:
// 1. A temporary claim joins the exclusive hold.
// 2. The file's lock changes, and the keeper of the exclusive hold releases. That hold lasts for the joined
// claim.
// 3. The shared claim makes that hold a shared one, and gets a hold of its own beside it.
// 4. The temporary claim is released. If step 3 has failed, it is kept instead.
#include "app/flock/downgrade.hpp"

#include "holder/hold_environment.hpp"
#include "util/random.hpp"

#include <algorithm>
#include <utility>

namespace klock {
namespace {

class Downgrade final : public Acquisition {
 public:
  Downgrade(LockStore& store, Claim claim, std::vector<Token> exclusive, EndOfExclusive end_exclusive)
      : store_(store),
        claim_(std::move(claim)),
        exclusive_(std::move(exclusive)),
        end_exclusive_(std::move(end_exclusive)) {}

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    if (!end_exclusive_) return inner_->attempt(enqueue, deadline, interrupt);
    request_time_ = deadline - BootClock::now();
    // Without leases there are no other hosts, and the file keeps writers out.
    if (store_.capabilities().leases) {
      KLOCK_TRY(joined, join(deadline, interrupt));
      if (std::holds_alternative<Interrupted>(joined)) return joined;
      if (const Lease* lease = std::get_if<Lease>(&joined)) return share(*lease);
    }
    inner_ = store_.acquire(claim_);
    KLOCK_CHECK(std::exchange(end_exclusive_, nullptr)(k_never));
    return inner_->attempt(enqueue, BootClock::now() + request_time_, interrupt);
  }

  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return inner_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override {
    if (inner_) inner_->cancel(end, deadline);
  }
  std::unique_ptr<Hold> take_hold() override { return inner_->take_hold(); }

 private:
  Result<Attempt> join(Instant deadline, Interrupt interrupt) {
    if (!inner_) {
      KLOCK_TRY(token, random_hex128());
      Claim temporary = claim_;
      temporary.token = Token{std::move(token)};
      temporary.connection = ConnectionUse::own;
      temporary.ancestors.insert(temporary.ancestors.end(), exclusive_.begin(), exclusive_.end());
      exclusive_.push_back(temporary.token);
      inner_ = store_.acquire(std::move(temporary));
    }
    return inner_->attempt(false, deadline, interrupt);
  }

  // No step may use up `lease`, because our keeper may have to stop the work before its end.
  Instant limit_within(const Lease& lease) const {
    const Instant now = BootClock::now();
    return now + std::min(request_time_, (lease.deadline - now) / 4);
  }

  Result<Attempt> share(const Lease& joined) {
    KLOCK_CHECK(std::exchange(end_exclusive_, nullptr)(limit_within(joined)));
    // If we stay joined, a nested reader needs these tokens.
    for (const Token& token : exclusive_) adopt_tokens({{token}});
    claim_.ancestors.insert(claim_.ancestors.end(), exclusive_.begin(), exclusive_.end());
    claim_.downgrades = true;
    auto shared = store_.acquire(claim_);
    auto outcome = shared->attempt(false, limit_within(joined), {});
    const Lease* const lease = outcome ? std::get_if<Lease>(&*outcome) : nullptr;
    if (lease == nullptr) return joined;
    static_cast<void>(
        std::exchange(inner_, std::move(shared))->take_hold()->release({}, limit_within(*lease), {}));
    return outcome;
  }

  LockStore& store_;
  Claim claim_;
  std::vector<Token> exclusive_;  // from step 1 on, with the token of the temporary claim
  EndOfExclusive end_exclusive_;  // empty once it has been called
  Duration request_time_{};
  std::unique_ptr<Acquisition> inner_;
};

}  // namespace

std::unique_ptr<Acquisition> acquire_as_downgrade(LockStore& store, Claim claim, std::vector<Token> exclusive,
                                                  EndOfExclusive end_exclusive) {
  return std::make_unique<Downgrade>(store, std::move(claim), std::move(exclusive), std::move(end_exclusive));
}

}  // namespace klock
