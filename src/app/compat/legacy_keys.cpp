// SPDX-License-Identifier: MIT
#include "app/compat/legacy_keys.hpp"

#include "app/lookup/flock_state.hpp"
#include "app/wait/waiting.hpp"
#include "holder/hold_environment.hpp"
#include "util/backoff.hpp"
#include "util/random.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_one_attempt = Milliseconds(150);
constexpr Duration k_longest_trial = std::chrono::seconds(15);  // the longest lease that try_out() takes

bool has_legacy_key(const Claim& claim) {
  return !claim.lock.legacy_key.empty() || (claim.once && has_legacy_marker_key(claim.lock, *claim.once));
}

// Returns the claim as klock before 0.1.0 would make it.
Claim legacy_claim(Claim claim) {
  claim.lock = legacy_lock(claim.lock);
  if (claim.once) claim.once->key = claim.once->typed;
  return claim;
}

// Lets acquire() wait for a legacy lock, with its usual handling of time limits and outages. A Lease from
// this class is no hold: it only means that the legacy lock is not in the way. If an ancestor holds the
// legacy lock, attempt() changes `claim` to that lock.
class LegacyLockWatch final : public Acquisition {
 public:
  LegacyLockWatch(LockStore& store, Claim& claim) : store_(store), claim_(claim) {}

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    if (!connection_) connection_.emplace(store_);
    auto seen = inspect_legacy_lock(deadline, interrupt);
    if (!seen && seen.error().kind == ErrorKind::refused) seen = try_out(deadline, interrupt);
    if (is_raised(interrupt)) return Interrupted{};
    // If the store refuses us the legacy lock, an older klock of this user cannot hold that lock either.
    if (!seen && seen.error().kind == ErrorKind::refused) return Lease{};
    if (auto* busy = seen ? std::get_if<Busy>(&*seen) : nullptr) {
      busy->retry_at = std::max(BootClock::now() + pauses_.next(), connection_->rest(deadline, interrupt));
      busy->full = enqueue && claim_.max_waiters && busy->ahead >= *claim_.max_waiters;
    } else {
      connection_.reset();
    }
    return seen;
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return sleep_until(until, interrupt) ? Wake::timeout : Wake::interrupted;
  }

  // The watch holds nothing, so there is nothing to cancel or to take.
  void cancel(const WaitEnd&, Instant) override {}
  std::unique_ptr<Hold> take_hold() override { return nullptr; }

 private:
  Result<Attempt> inspect_legacy_lock(Instant deadline, Interrupt interrupt) {
    LockState state;
    if (!claim_.lock.legacy_key.empty()) {
      KLOCK_TRY(legacy_state, store_.inspect(legacy_lock(claim_.lock), deadline, interrupt));
      state = std::move(legacy_state);
    }
    if (claim_.once) {
      KLOCK_TRY(marker, legacy_marker(store_, claim_.lock, *claim_.once, deadline));
      if (marker) return Completed{*std::move(marker)};
    }
    if (is_among(state.holders, ancestor_tokens())) {
      claim_ = legacy_claim(claim_);
      return Lease{};
    }
    // Only a reader may go ahead while the legacy lock is shared. A claim for a slot must wait, because the
    // slots under two keys cannot be counted together.
    const bool goes_beside = claim_.mode == Mode::shared && state.mode != Mode::exclusive;
    if (state.occupancy == Occupancy::free || goes_beside) return Lease{};
    return to_busy(std::move(state));
  }

  // For a user who may take locks but not inspect them: finds out whether the legacy lock is free by taking
  // it and releasing it again.
  Result<Attempt> try_out(Instant deadline, Interrupt interrupt) {
    KLOCK_TRY(token, random_hex128());
    Claim trial = legacy_claim(claim_);
    trial.token = Token{std::move(token)};
    trial.ttl = std::min(trial.ttl, k_longest_trial);
    if (trial.mode == Mode::slots) trial.mode = Mode::exclusive;  // a free slot is not enough
    const auto acquisition = store_.acquire(std::move(trial));
    auto attempt = acquisition->attempt(false, deadline, interrupt);
    if (!attempt && attempt.error().kind == ErrorKind::config) {  // an ancestor has it, in another mode
      claim_ = legacy_claim(claim_);
      return Lease{};
    }
    const auto* lease = attempt ? std::get_if<Lease>(&*attempt) : nullptr;
    if (lease && lease->joined) claim_ = legacy_claim(claim_);
    if (lease)
      KLOCK_CHECK(acquisition->take_hold()->release({}, deadline, {}));
    else if (!attempt || std::holds_alternative<Interrupted>(*attempt))
      acquisition->cancel({}, BootClock::now() + k_one_attempt);
    return attempt;
  }

  LockStore& store_;
  Claim& claim_;
  std::optional<KeptConnection> connection_;  // lasts while the store answers that the lock is busy
  Backoff pauses_{Milliseconds(50), Milliseconds(1000)};
};

// Checks once, without waiting, whether a legacy lock or marker stops any claim. Also returns true when
// interrupted.
Result<bool> is_legacy_lock_in_the_way(LockStore& store, std::span<const Claim> claims, Instant deadline,
                                       Interrupt interrupt) {
  for (const Claim& claim : claims) {
    if (!has_legacy_key(claim)) continue;
    Claim copy = claim;  // the watch may change it
    KLOCK_TRY(seen, LegacyLockWatch(store, copy).attempt(false, deadline, interrupt));
    if (!std::holds_alternative<Lease>(seen)) return true;
  }
  return false;
}

}  // namespace

LockName legacy_lock(const LockName& lock) {
  return lock.legacy_key.empty() ? lock : LockName{lock.typed, lock.legacy_key};
}

Result<std::vector<LockState>> inspect_with_legacy(LockStore& store, const LockName& lock, Instant deadline,
                                                   Interrupt interrupt) {
  KLOCK_TRY(state, lock.file.empty() ? store.inspect(lock, deadline, interrupt)
                                     : inspect_file(store, lock, deadline, interrupt));
  std::vector<LockState> states;
  states.push_back(std::move(state));
  if (lock.legacy_key.empty()) return states;
  auto legacy_state = store.inspect(legacy_lock(lock), deadline, interrupt);
  if (!legacy_state && legacy_state.error().kind != ErrorKind::refused)
    return Unexpected(std::move(legacy_state).error());
  if (!legacy_state || legacy_state->occupancy == Occupancy::free) return states;
  if (states.front().occupancy == Occupancy::free) states.clear();
  states.push_back(*std::move(legacy_state));
  return states;
}

bool has_legacy_marker_key(const LockName& lock, const Once& once) {
  return !lock.legacy_key.empty() || once.typed != once.key;
}

Result<std::optional<Marker>> legacy_marker(LockStore& store, const LockName& lock, const Once& once,
                                            Instant deadline) {
  if (!has_legacy_marker_key(lock, once)) return std::nullopt;
  KLOCK_TRY(markers, store.markers());
  auto marker = markers->marker(legacy_lock(lock), once.typed, deadline);
  if (!marker && marker.error().kind == ErrorKind::refused) return std::nullopt;
  return marker;
}

Result<bool> clear_legacy_marker(LockStore& store, const LockName& lock, const Once& once, Instant deadline) {
  if (!has_legacy_marker_key(lock, once)) return false;
  KLOCK_TRY(markers, store.markers());
  auto cleared = markers->clear_marker(legacy_lock(lock), once.typed, deadline);
  if (cleared || cleared.error().kind != ErrorKind::refused) return cleared;
  KLOCK_TRY(marker, legacy_marker(store, lock, once, deadline));
  return marker ? std::move(cleared) : false;
}

Result<AcquireResult> acquire_with_legacy_keys(LockStore& store, std::span<Claim> claims,
                                               const WaitPolicy& policy, Interrupt interrupt,
                                               const AcquisitionSteps& steps) {
  for (;;) {
    // We wait for all legacy locks before we take any lock. An older klock takes several locks in another
    // order, so holding one while we wait could deadlock.
    for (Claim& claim : claims) {
      if (!has_legacy_key(claim)) continue;
      if (steps.on_wait) steps.on_wait(claim);
      LegacyLockWatch watch(store, claim);
      KLOCK_TRY(end, acquire(watch, policy, interrupt, steps.observer));
      if (!std::holds_alternative<Lease>(end)) return end;
    }
    KLOCK_TRY(result, steps.acquire());
    const auto* lease = std::get_if<Lease>(&result);
    if (lease == nullptr) return result;
    // While we waited, an older klock may have taken a legacy lock, or done the work of --once.
    const auto in_the_way = is_legacy_lock_in_the_way(
        store, claims, std::min(lease->deadline, BootClock::now() + policy.first_contact), interrupt);
    if (in_the_way && !*in_the_way) return result;
    steps.release(*lease, "given back: an older klock may have come first");
    KLOCK_CHECK(in_the_way);
  }
}

}  // namespace klock
