// SPDX-License-Identifier: MIT
#include "store/unlocked_store.hpp"

namespace klock {
namespace {

class UnlockedHold final : public Hold {
 public:
  // `is_held` is false for an attached hold: a token alone holds nothing here.
  explicit UnlockedHold(bool is_held) : is_held_(is_held) {}

  Result<Renewal> check(Extend, Instant, Interrupt) override {
    if (is_held_) return Renewed{};
    return Gone{};
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return sleep_until(until, interrupt) ? Wake::timeout : Wake::interrupted;
  }
  Result<ReleaseResult> release(const HoldEnd&, Instant, Interrupt) override { return ReleaseResult{}; }
  Status set_command_started(bool) override { return {}; }

 private:
  const bool is_held_;
};

class UnlockedAcquisition final : public Acquisition {
 public:
  Result<Attempt> attempt(bool, Instant, Interrupt) override {
    return Lease{.acquired_at = BootClock::now()};
  }
  Result<Wake> wait_for_change(Instant, Interrupt) override { return Wake::changed; }
  void cancel(const WaitEnd&, Instant) override {}
  std::unique_ptr<Hold> take_hold() override { return std::make_unique<UnlockedHold>(true); }
};

class UnlockedStore final : public LockStore {
 public:
  UnlockedStore() : LockStore({.leases = false, .host_only = true}) {}

  std::string describe() const override { return "without a store"; }
  std::unique_ptr<Acquisition> acquire(Claim) override { return std::make_unique<UnlockedAcquisition>(); }
  std::unique_ptr<Hold> attach(Claim) override { return std::make_unique<UnlockedHold>(false); }
  Result<LockState> inspect(const LockName& lock, Instant, Interrupt) override {
    LockState state;
    state.lock = lock;
    return state;
  }
  Result<std::vector<LockState>> list(const std::string&, Instant, Interrupt) override {
    return std::vector<LockState>{};
  }
  std::vector<Result<EvictionResult>> evict(const EvictionRequest&,
                                            std::span<const Holder> holders) override {
    return {holders.size(), EvictionResult{Eviction::gone}};
  }
};

}  // namespace

std::unique_ptr<LockStore> open_unlocked_store() {
  return std::make_unique<UnlockedStore>();
}

}  // namespace klock
