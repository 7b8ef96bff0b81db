// SPDX-License-Identifier: MIT
// A store in which every lock looks free, and is granted unless `prepare` gives its sessions other answers.
#pragma once

#include "lease/lock_store.hpp"
#include "support/fake_session.hpp"

#include <functional>
#include <map>

namespace klock::test {

class FakeStore : public LockStore {
 public:
  static constexpr Duration k_ttl = std::chrono::milliseconds(200);
  using Prepare = std::function<void(FakeSession&, int made)>;  // `made`: how many there were before

  FakeStore() : LockStore({}) {}
  std::string describe() const override { return "fake:"; }
  std::unique_ptr<Acquisition> acquire(Claim claim) override {
    return std::make_unique<SessionAcquisition<FakeSession>>(make_session(claim));
  }
  std::unique_ptr<Hold> attach(Claim claim) override { return make_session(claim); }
  std::unique_ptr<FakeSession> make_session(const Claim& claim) {
    auto session = std::make_unique<FakeSession>();
    session->wakes = {no_news};
    session->renewals = {[](Instant, Interrupt) { return Renewed{.deadline = BootClock::now() + k_ttl}; }};
    session->attempts = {[](Instant, Interrupt) {
      return Lease{BootClock::now(), BootClock::now() + k_ttl};
    }};
    if (prepare[claim.lock.key]) prepare[claim.lock.key](*session, made[claim.lock.key]);
    ++made[claim.lock.key];
    order.push_back(claim.lock.key);
    return session;
  }
  Result<LockState> inspect(const LockName&, Instant, Interrupt) override { return LockState{}; }
  Result<std::vector<LockState>> list(const std::string&, Instant, Interrupt) override {
    return std::vector<LockState>{};
  }
  std::vector<Result<EvictionResult>> evict(const EvictionRequest&, std::span<const Holder>) override {
    return {};
  }

  std::map<std::string, Prepare> prepare;
  std::map<std::string, int> made;
  std::vector<std::string> order;
};

}  // namespace klock::test
