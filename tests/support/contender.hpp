// SPDX-License-Identifier: MIT
// Drives one claim through a store step by step, as klock's processes do: first its Acquisition, then its
// Hold.
#pragma once

#include "lease/lock_store.hpp"

#include <memory>
#include <utility>

namespace klock::test {

// Before its first attempt it stands for a process that knows only the token, and uses an attached Hold.
// After a release another attempt starts a new Acquisition. Only that needs `store` to be still there.
class Contender {
 public:
  Contender(LockStore& store, Claim claim)
      : store_(store),
        claim_(std::move(claim)),
        acquisition_(store.acquire(claim_)),
        hold_(store.attach(claim_)) {}

  void begin(bool enqueue, Instant deadline, Interrupt interrupt) {
    acquisition().begin(enqueue, deadline, interrupt);
  }
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) {
    auto attempt = acquisition().attempt(enqueue, deadline, interrupt);
    granted_ = attempt && std::holds_alternative<Lease>(*attempt);
    return attempt;
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) {
    return is_waiting() ? acquisition_->wait_for_change(until, interrupt)
                        : hold().wait_for_change(until, interrupt);
  }
  void cancel(Instant deadline, const WaitEnd& end = {}) { acquisition().cancel(end, deadline); }

  Result<Renewal> renew(Instant deadline, Interrupt interrupt) { return hold().renew(deadline, interrupt); }
  Result<Renewal> confirm(Instant deadline, Interrupt interrupt) {
    return hold().confirm(deadline, interrupt);
  }
  Result<Released> release(Instant deadline, Interrupt interrupt, const HoldEnd& end = {}) {
    return hold().release(end, deadline, interrupt).transform([](const ReleaseResult& result) {
      return result.status;
    });
  }
  Result<Released> complete(Instant deadline, Interrupt interrupt) {
    return release(deadline, interrupt, {.write_mark = true});
  }

  Hold& hold() {
    if (std::exchange(granted_, false)) hold_ = std::exchange(acquisition_, nullptr)->take_hold();
    return *hold_;
  }

 private:
  bool is_waiting() const { return has_asked_ && acquisition_ && !granted_; }
  Acquisition& acquisition() {
    has_asked_ = true;
    if (!acquisition_) acquisition_ = store_.acquire(claim_);
    return *acquisition_;
  }

  LockStore& store_;
  const Claim claim_;
  std::unique_ptr<Acquisition> acquisition_;
  bool has_asked_ = false;
  bool granted_ = false;  // and the hold is not taken yet
  std::unique_ptr<Hold> hold_;
};

inline std::unique_ptr<Contender> contend(LockStore& store, Claim claim) {
  return std::make_unique<Contender>(store, std::move(claim));
}

// LockStore::evict() for a single holder.
inline Result<Eviction> evict_one(LockStore& store, const EvictionRequest& request, const Holder& holder) {
  return std::move(store.evict(request, {&holder, 1}).at(0)).transform([](const EvictionResult& result) {
    return result.outcome;
  });
}
inline Result<Eviction> ask_stop(LockStore& store, const LockName& lock, const Holder& holder,
                                 const StopRequest& stop, Instant deadline) {
  return evict_one(store, {lock, stop, EvictionRequest::How::ask, deadline - BootClock::now()}, holder);
}
inline Result<Eviction> remove_hold(LockStore& store, const LockName& lock, const Holder& holder,
                                    const StopRequest& stop, Instant deadline) {
  return evict_one(store, {lock, stop, EvictionRequest::How::remove, deadline - BootClock::now()}, holder);
}

}  // namespace klock::test
