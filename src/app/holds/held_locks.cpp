// SPDX-License-Identifier: MIT
#include "app/holds/held_locks.hpp"

#include <algorithm>

namespace klock {

HeldLocks::HeldLocks(LockStore& store, const std::vector<Claim>& claims, const Lease& lease) {
  for (const Claim& claim : claims) {
    const Claim attached = for_attached_hold(claim);
    locks_.push_back({claim.lock.as_typed(), store.attach(attached), lease, attached});
  }
}

Instant HeldLocks::deadline() const {
  Instant earliest = k_never;
  for (const HeldLock& lock : locks_) earliest = std::min(earliest, lock.lease.deadline);
  return earliest;
}

void HeldLocks::plan_renewals(RenewalOptions options) {
  renewers_.clear();
  options_ = std::move(options);
  deadlines_ = std::vector<std::atomic<Instant>>(locks_.size());
  for (std::size_t i = 0; i < locks_.size(); ++i) deadlines_[i] = locks_[i].lease.deadline;
}

// Adds one for each lock that has been taken since the last call.
const std::vector<std::unique_ptr<Renewer>>& HeldLocks::renewers() {
  for (std::size_t i = renewers_.size(); i < locks_.size() && locks_[i].hold; ++i) {
    const HeldLock& lock = locks_[i];
    Renewer& renewer = *renewers_.emplace_back(std::make_unique<Renewer>(
        *lock.hold, lock.lease, lock.claim.ttl, [this, i](Instant deadline) { extend(i, deadline); }));
    renewer.use_thread(*lock.thread);
    renewer.set_stop_margin(options_.stop_margin);
    if (options_.reports_ends_only) renewer.report_ends_only();
  }
  return renewers_;
}

// Two threads may race here, and the slower one may tell a stale value. So each checks again afterwards.
void HeldLocks::extend(std::size_t lock, Instant deadline) {
  deadlines_[lock] = deadline;
  const auto earliest = [this] {
    return std::ranges::min_element(deadlines_, {}, [](const auto& one) { return one.load(); })->load();
  };
  for (Instant told{}; options_.on_extended && told != earliest();) options_.on_extended(told = earliest());
}

Status HeldLocks::reserve_threads() {
  for (const auto& renewer : renewers()) KLOCK_CHECK(renewer->reserve());
  return {};
}

Instant HeldLocks::start_due() {
  Instant due = k_never;
  for (std::size_t i = 0; i < renewers().size(); ++i)
    due = std::min({due, renewers_[i]->first_due(), locks_[i].lease.acquired_at + k_settled});
  return due;
}

bool HeldLocks::start_renewing() {
  bool have_all_started = true;
  for (const auto& renewer : renewers()) have_all_started &= renewer->start_or_poll();
  return have_all_started;
}

Status HeldLocks::keep_leases(Instant latest) {
  plan_renewals();
  for (const auto& renewer : renewers())
    if (const Instant due = renewer->first_due(); due != k_never)
      KLOCK_CHECK(renewer->start(std::min(due, latest)));
  return {};
}

void HeldLocks::poll_now() {
  for (const auto& renewer : renewers()) renewer->poll_now();
}

void HeldLocks::stop_renewing() {
  for (std::size_t i = 0; i < renewers_.size(); ++i) {
    renewers_[i]->stop();
    locks_[i].lease.deadline = renewers_[i]->deadline();
  }
}

std::vector<int> HeldLocks::event_fds() const {
  std::vector<int> fds;
  for (const auto& renewer : renewers_) fds.push_back(renewer->event_fd());
  return fds;
}

std::vector<HeldLocks::Event> HeldLocks::take_events() {
  std::vector<Event> events;
  for (std::size_t i = 0; i < renewers_.size(); ++i)
    for (RenewalEvent& event : renewers_[i]->take_events()) {
      locks_[i].lost |= std::holds_alternative<Lost>(event);
      events.push_back({locks_[i], std::move(event)});
    }
  return events;
}

Lost HeldLocks::expire(HeldLock& lock) {
  lock.lost = true;
  const auto index = static_cast<std::size_t>(&lock - locks_.data());
  return {.why = renewers_.at(index)->why_expired(), .expired = true};
}

}  // namespace klock
