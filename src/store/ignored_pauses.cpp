// SPDX-License-Identifier: MIT
#include "store/ignored_pauses.hpp"

#include "jobs/host_store.hpp"
#include "lease/wait_loop.hpp"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <utility>

namespace klock {
namespace {

// A pause has no id. Each server of a Redlock has its own copy, whose end differs a little.
bool is_same_pause(const Pause& one, const Pause& other) {
  constexpr std::int64_t k_same_end_ms = 1000;
  return one.who.host == other.who.host && one.who.pid == other.who.pid &&
         one.who.message == other.who.message &&
         std::abs(one.until_wall_ms - other.until_wall_ms) < k_same_end_ms;
}

class PauseIgnoringStore final : public LockStore {
 public:
  PauseIgnoringStore(std::unique_ptr<LockStore> inner, std::vector<LockName> locks)
      : LockStore(inner->capabilities()), inner_(std::move(inner)), locks_(std::move(locks)) {}

  std::string describe() const override { return inner_->describe(); }
  std::string url() const override { return inner_->url(); }
  std::unique_ptr<Acquisition> acquire(Claim claim) override;
  std::unique_ptr<Hold> attach(Claim claim) override { return inner_->attach(std::move(claim)); }
  void allow_stale_reads(const std::function<void(const Error&)>& on_stale_read) override {
    inner_->allow_stale_reads(on_stale_read);
  }
  Result<LockState> inspect(const LockName& lock, Instant deadline, Interrupt interrupt) override {
    const KeptConnection connection(*inner_);
    KLOCK_CHECK(note_pauses(deadline, interrupt));
    KLOCK_TRY(state, inner_->inspect(lock, deadline, interrupt));
    state.pause = unless_ignored(lock, std::move(state.pause));
    return state;
  }
  Result<std::vector<LockState>> inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                              Interrupt interrupt) override {
    const KeptConnection connection(*inner_);
    KLOCK_CHECK(note_pauses(deadline, interrupt));
    KLOCK_TRY(states, inner_->inspect_each(locks, deadline, interrupt));
    for (std::size_t i = 0; i < locks.size(); ++i)
      states[i].pause = unless_ignored(locks[i], std::move(states[i].pause));
    return states;
  }
  Result<std::optional<Pause>> pause_of(const LockName& lock, Instant deadline) override {
    const KeptConnection connection(*inner_);
    KLOCK_CHECK(note_pauses(deadline, {}));
    KLOCK_TRY(pause, inner_->pause_of(lock, deadline));
    return unless_ignored(lock, std::move(pause));
  }
  Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                      Interrupt interrupt) override {
    return inner_->list(pattern, deadline, interrupt);
  }
  std::vector<Result<EvictionResult>> evict(const EvictionRequest& request,
                                            std::span<const Holder> holders) override {
    return inner_->evict(request, holders);
  }
  Facets facets() override { return inner_->facets(); }

 private:
  class PastPause;

  // A pause that this user may not read counts as none.
  Result<std::optional<Pause>> stored_pause(const LockName& lock, Instant deadline, Interrupt interrupt) {
    const auto is_refused = [](const auto& result) {
      return !result && result.error().kind == ErrorKind::refused;
    };
    auto states = inner_->inspect_each({lock}, deadline, interrupt);
    if (!is_refused(states))
      return std::move(states).transform([](const auto& all) { return all.front().pause; });
    auto pause = inner_->pause_of(lock, deadline);
    if (is_refused(pause)) return std::nullopt;
    return pause;
  }

  Status note_pauses(Instant deadline, Interrupt interrupt) {
    for (; noted_ < locks_.size(); ++noted_) {
      KLOCK_TRY(pause, stored_pause(locks_[noted_], deadline, interrupt));
      if (pause && !pause->binds_all_users) ignored_.emplace(locks_[noted_].key, *std::move(pause));
    }
    return {};
  }

  // A user's own pause hides root's.
  std::optional<Pause> unless_ignored(const LockName& lock, std::optional<Pause> pause) {
    const auto ignored = ignored_.find(lock.key);
    if (!pause || ignored == ignored_.end() || !is_same_pause(*pause, ignored->second)) return pause;
    const HostStore* const host = facets().host;
    return host != nullptr ? host->binding_pause_of_root(lock) : std::nullopt;
  }

  const std::unique_ptr<LockStore> inner_;
  const std::vector<LockName> locks_;
  std::size_t noted_ = 0;                 // the pauses of so many of `locks_` have been read
  std::map<std::string, Pause> ignored_;  // by the lock's key
};

// With Claim::ignores_pause the store checks neither for another pause nor for eviction, so this does. The
// check after the grant decides: either it sees a new pause, or `klock pause -w` sees the hold.
class PauseIgnoringStore::PastPause final : public Acquisition {
 public:
  PastPause(PauseIgnoringStore& store, Claim claim) : store_(store), claim_(std::move(claim)) {}

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    const KeptConnection connection(store_);
    auto outcome = checked_attempt(enqueue, deadline - BootClock::now(), interrupt);
    if (!outcome && is_raised(interrupt)) return Interrupted{};
    return outcome;
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return inner_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override {
    if (inner_) inner_->cancel(end, deadline);
  }
  std::unique_ptr<Hold> take_hold() override { return inner_->take_hold(); }

 private:
  Result<Attempt> checked_attempt(bool enqueue, Duration time, Interrupt interrupt) {
    KLOCK_CHECK(store_.note_pauses(BootClock::now() + time, interrupt));
    claim_.ignores_pause = store_.ignored_.contains(claim_.lock.key);
    if (!inner_) inner_ = store_.inner_->acquire(claim_);
    KLOCK_TRY(outcome, inner_->attempt(enqueue, BootClock::now() + time, interrupt));
    if (!claim_.ignores_pause) return outcome;
    if (auto* const busy = std::get_if<Busy>(&outcome))
      busy->pause = other_pause(BootClock::now() + time, interrupt).value_or(std::nullopt);
    const auto* const lease = std::get_if<Lease>(&outcome);
    if (lease == nullptr || lease->joined) return outcome;

    const auto deadline = [&] { return std::min(BootClock::now() + time, lease->deadline); };
    const Status is_safe = store_.check_eviction(claim_, deadline(), interrupt);
    auto pause = is_safe ? other_pause(deadline(), interrupt) : Unexpected(is_safe.error());
    if (pause && !*pause) return outcome;
    return give_back(std::exchange(inner_, nullptr), std::move(pause), deadline());
  }

  Result<std::optional<Pause>> other_pause(Instant deadline, Interrupt interrupt) {
    KLOCK_TRY(pause, store_.stored_pause(claim_.lock, deadline, interrupt));
    return store_.unless_ignored(claim_.lock, std::move(pause));
  }

  PauseIgnoringStore& store_;
  Claim claim_;
  std::unique_ptr<Acquisition> inner_;  // null before the first attempt, and after the lock was given back
};

std::unique_ptr<Acquisition> PauseIgnoringStore::acquire(Claim claim) {
  if (claim.ignores_pause || std::ranges::count(locks_, claim.lock.key, &LockName::key) == 0)
    return inner_->acquire(std::move(claim));
  return std::make_unique<PastPause>(*this, std::move(claim));
}

}  // namespace

std::unique_ptr<LockStore> ignore_present_pauses(std::unique_ptr<LockStore> store,
                                                 std::vector<LockName> locks) {
  return std::make_unique<PauseIgnoringStore>(std::move(store), std::move(locks));
}

}  // namespace klock
