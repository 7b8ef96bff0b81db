// SPDX-License-Identifier: MIT
// Redis for a user who may not run scripts. Whatever klock-redis(7) refuses to that user is done by a second
// user, who may. So the suites run unchanged, and holds of both kinds meet on one lock.
#pragma once

#include "lease/lock_store.hpp"

#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace klock::test {

class StoreWithoutScripts final : public LockStore {
 public:
  StoreWithoutScripts(std::unique_ptr<LockStore> plain, std::unique_ptr<LockStore> scripted)
      : LockStore(plain->capabilities()), plain_(std::move(plain)), scripted_(std::move(scripted)) {}

  std::string describe() const override { return plain_->describe(); }
  std::unique_ptr<Acquisition> acquire(Claim claim) override { return store_for(claim).acquire(claim); }
  std::unique_ptr<Hold> attach(Claim claim) override { return store_for(claim).attach(claim); }
  Result<LockState> inspect(const LockName& lock, Instant deadline, Interrupt interrupt) override {
    return plain_->inspect(lock, deadline, interrupt);
  }
  Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                      Interrupt interrupt) override {
    return plain_->list(pattern, deadline, interrupt);
  }
  std::vector<Result<EvictionResult>> evict(const EvictionRequest& request,
                                            std::span<const Holder> holders) override {
    return scripted_->evict(request, holders);
  }
  Facets facets() override { return plain_->facets(); }

 private:
  LockStore& store_for(const Claim& claim) const {
    const bool needs_scripts = claim.mode != Mode::exclusive || claim.max_waiters || !claim.ancestors.empty();
    return needs_scripts ? *scripted_ : *plain_;
  }

  const std::unique_ptr<LockStore> plain_;
  const std::unique_ptr<LockStore> scripted_;
};

}  // namespace klock::test
