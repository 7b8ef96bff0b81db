// SPDX-License-Identifier: MIT
#include "app/run/pause_check.hpp"

#include "lease/wait_loop.hpp"

#include <algorithm>

namespace klock {

class PauseCheck::Checked final : public Acquisition {
 public:
  Checked(PauseCheck& pauses, Claim claim) : pauses_(pauses), claim_(std::move(claim)) {}

  void begin(bool enqueue, Instant deadline, Interrupt interrupt) override {
    if (!checks_first_) inner_->begin(enqueue, deadline, interrupt);
  }

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    std::optional<KeptConnection> connection;
    if (checks_first_ || pauses_.plan_.pool) connection.emplace(pauses_.store_);
    auto outcome = checked_attempt(enqueue, deadline - BootClock::now(), interrupt);
    pauses_.has_waited_ |= !outcome || std::holds_alternative<Busy>(*outcome);
    if (!outcome && is_raised(interrupt)) return Interrupted{};
    return outcome;
  }

  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return inner_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override {
    if (inner_ && !checks_first_) inner_->cancel(end, deadline);
  }
  std::unique_ptr<Hold> take_hold() override { return inner_->take_hold(); }

 private:
  Result<Attempt> checked_attempt(bool enqueue, Duration time, Interrupt interrupt) {
    if (checks_first_) {
      KLOCK_TRY(pause, pauses_.find_pause({*pauses_.plan_.job_lock}, BootClock::now() + time, interrupt));
      if (pause) return Busy{.pause = std::move(pause)};
      checks_first_ = false;
    }
    if (!inner_) inner_ = pauses_.acquirer_(claim_);
    KLOCK_TRY(outcome, inner_->attempt(enqueue, BootClock::now() + time, interrupt));
    const auto* const lease = std::get_if<Lease>(&outcome);
    if (lease == nullptr) return outcome;
    if (claim_.job) pauses_.on_lease_(*lease);
    if (claim_.earlier_locks + 1 < pauses_.plan_.claims.size()) {
      if (!lease->joined) pauses_.taken_.push_back(claim_.lock);
      return outcome;
    }
    const auto deadline = [&] { return std::min(BootClock::now() + time, lease->deadline); };
    auto pause = pauses_.find_pause(pauses_.names_after(claim_, *lease), deadline(), interrupt);
    if (pause && !*pause) return outcome;
    return give_back(std::exchange(inner_, nullptr), std::move(pause), deadline());
  }

  PauseCheck& pauses_;
  const Claim claim_;
  std::unique_ptr<Acquisition> inner_ = pauses_.acquirer_(claim_);  // null after the lock was given back
  // A paused job must not wait for its lock, nor replace the holder.
  bool checks_first_ = claim_.earlier_locks == 0 && pauses_.plan_.job_lock;
};

PauseCheck::PauseCheck(const Context& context, const Plan& plan, LockSet::Acquirer acquirer,
                       std::function<void(const Lease&)> on_lease)
    : store_(*context.store), plan_(plan), acquirer_(std::move(acquirer)), on_lease_(std::move(on_lease)) {}

std::unique_ptr<Acquisition> PauseCheck::acquire(const Claim& claim) {
  return std::make_unique<Checked>(*this, claim);
}

// The names to check once the last claim has its lease.
std::vector<LockName> PauseCheck::names_after(const Claim& claim, const Lease& lease) const {
  std::vector<LockName> names;
  if (plan_.job_lock) names.push_back(*plan_.job_lock);
  if (has_waited_) names.insert(names.end(), taken_.begin(), taken_.end());
  if (plan_.pool && !lease.joined && !plan_.pool->is_item_of(claim.ancestors)) names.push_back(claim.lock);
  return names;
}

Result<std::optional<Pause>> PauseCheck::find_pause(const std::vector<LockName>& names, Instant deadline,
                                                    Interrupt interrupt) {
  if (names.empty()) return std::nullopt;
  const auto states = store_.inspect_each(names, deadline, interrupt);
  if (!states && states.error().kind != ErrorKind::refused) KLOCK_CHECK(states);
  for (std::size_t i = 0; i < names.size(); ++i) {
    // A pause leaves the nested runs of a holder alone.
    if (states && is_among(states->at(i).holders, plan_.claims.front().ancestors)) continue;
    auto pause = states ? states->at(i).pause : store_.pause_of(names[i], deadline);
    if (!pause && is_transient(pause.error().kind)) return pause;
    if (!pause || !*pause) continue;
    paused_name_ = names[i].as_typed();
    return pause;
  }
  return std::nullopt;
}

}  // namespace klock
