// SPDX-License-Identifier: MIT
#include "app/locking/lock_set.hpp"

#include "app/holds/blocking_endings.hpp"
#include "output/message.hpp"

#include <algorithm>
#include <utility>

namespace klock {
namespace {

constexpr Duration k_start_over_time = std::chrono::seconds(1);
constexpr Duration k_give_up_time = std::chrono::seconds(5);

// Returns the stop request that `event` carries, if there is one.
std::optional<StopRequest> stop_request_of(const RenewalEvent& event) {
  if (const auto* asked = std::get_if<StopAsked>(&event)) return asked->request;
  if (const auto* lost = std::get_if<Lost>(&event)) return lost->removed;
  return std::nullopt;
}

}  // namespace

LockSet::LockSet(LockStore& store, std::vector<Claim> claims)
    : LockSet([&store](const Claim& claim) { return store.acquire(claim); }, std::move(claims)) {}

LockSet::LockSet(Acquirer acquirer, std::vector<Claim> claims) : acquirer_(std::move(acquirer)) {
  const std::string first = claims.front().lock.key;
  std::ranges::sort(claims, {}, [](const Claim& claim) { return std::string_view(claim.lock.key); });
  for (Claim& claim : claims) {
    claim.earlier_locks = locks_.size();
    if (claim.lock.key == first) first_ = locks_.size();
    acquisitions_.push_back(acquirer_(claim));
    locks_.push_back({claim.lock.as_typed()});
    locks_.back().claim = std::move(claim);
  }
  last_name_ = locks_.front().name;
}

void LockSet::begin(bool enqueue, Instant deadline, Interrupt interrupt) {
  acquisitions_.front()->begin(enqueue, deadline, interrupt);
}

void LockSet::cancel(Instant deadline) {
  acquisitions_.front()->cancel({}, deadline);
}

Result<AcquireResult> LockSet::acquire(const WaitPolicy& policy, Interrupt interrupt,
                                       const Observer& observer) {
  if (locks_.size() > 1) {
    for (bool again = false;;) {
      auto acquisition = take_all(policy, interrupt, observer, again);
      if (!again) return acquisition;
      if (BootClock::now() >= policy.limit) return Busy{};
    }
  }
  return take(0, policy, interrupt, [&](const Busy& busy) { return observer(locks_.front().name, busy); });
}

Result<AcquireResult> LockSet::take(std::size_t index, const WaitPolicy& policy, Interrupt interrupt,
                                    const WaitObserver& observer) {
  KLOCK_TRY(result, klock::acquire(*acquisitions_[index], policy, interrupt, observer));
  if (const auto* lease = std::get_if<Lease>(&result)) {
    locks_[index].lease = *lease;
    locks_[index].hold = acquisitions_[index]->take_hold();
  }
  return result;
}

// Renews the locks that we have, and lets their events end the wait for the next. `watched` counts those
// that do so already.
void LockSet::renew_while_waiting(InterruptSet& interrupts, std::size_t& watched) {
  start_renewing();
  const std::vector<int> fds = event_fds();
  while (watched < fds.size() && interrupts.add(fds[watched])) ++watched;
}

// The lock that we waited for may have become free because the store has lost its data, and with it the first
// `count` locks.
bool LockSet::has_lost_unnoticed(std::size_t count, Interrupt interrupt) const {
  const Instant limit = BootClock::now() + std::min(k_start_over_time, locks_.front().claim.ttl / 10);
  for (std::size_t i = 0; i < count && locks_[i].lease.deadline != k_never; ++i) {
    const auto state = locks_[i].hold->confirm(limit, interrupt);
    if (!state) return false;
    if (const auto loss = loss_in(*state)) return !loss->removed;
  }
  return false;
}

// Tries once to take all locks. Sets `again` if the caller must start over, because a lock that we had was
// lost while we asked for another. The renewals normally start only when we have to wait, so that an
// uncontended run does not pay for them. If `again` is set on entry, each lock is renewed as soon as we have
// it: a store may be so slow that the lock is lost before we hear that we must wait for the next.
Result<AcquireResult> LockSet::take_all(const WaitPolicy& policy, Interrupt interrupt,
                                        const Observer& observer, bool& again) {
  InterruptSet interrupts;
  KLOCK_CHECK(interrupts.add(interrupt.fd));
  plan_renewals({.reports_ends_only = true});  // any other event would cost us our place in the queue
  std::vector<Event> ends;
  const auto has_ended = [&] {
    for (Event& event : take_events()) ends.push_back(std::move(event));
    return !ends.empty();
  };
  Result<AcquireResult> got = Interrupted{};
  std::size_t count = 0, watched = 0;
  // Many locks in a distant store take a good part of the first lease, even if all are free.
  const Instant renew_from = std::exchange(again, false)
                                 ? Instant()
                                 : BootClock::now() + renewal_interval(locks_.front().claim.ttl) / 2;
  while (count < locks_.size()) {
    if (BootClock::now() >= renew_from) renew_while_waiting(interrupts, watched);
    last_name_ = locks_[count].name;
    got = take(count, policy, interrupts.interrupt(), [&](const Busy& busy) {
      renew_while_waiting(interrupts, watched);
      return observer(last_name_, busy);
    });
    if (got && std::holds_alternative<Lease>(*got))
      ++count;
    else if (!got || !std::holds_alternative<Interrupted>(*got) || is_raised(interrupt) || has_ended())
      break;
  }
  stop_renewing();
  const bool has_all = count == locks_.size();
  const bool ended =
      has_ended() || (has_all && (has_lost_unnoticed(watched, interrupt) || BootClock::now() >= deadline()));
  plan_renewals();
  if (has_all && !ended) return lease();
  if (has_all) got = Interrupted{};
  start_over(count);
  if (!ended || is_raised(interrupt)) return got;
  for (const Event& event : ends)
    if (const auto request = stop_request_of(event.what)) {
      last_name_ = event.lock.name;
      return failure(ErrorKind::forced, describe_release(*request) + "; the command was not started");
    }
  again = got && std::holds_alternative<Interrupted>(*got);
  return got;
}

std::vector<int> LockSet::descriptors() const {
  std::vector<int> fds;
  for (const HeldLock& lock : locks_)
    for (const int fd : lock.hold->descriptors())
      if (fd >= 0) fds.push_back(fd);
  if (other_fd_ >= 0) fds.push_back(other_fd_);
  return fds;
}

Status LockSet::set_command_started(bool started) {
  Status all;
  for (const HeldLock& lock : locks_)
    if (auto counted = lock.hold->set_command_started(started); !counted) all = std::move(counted);
  return all;
}

void LockSet::do_deferred_work() {
  for (const HeldLock& lock : locks_) lock.hold->do_deferred_work();
}

void LockSet::give_up(const std::string& why) {
  release_first(locks_.size(), k_give_up_time, why);
}

void LockSet::release_first(std::size_t count, Duration time, const std::string& why) {
  BlockingEndings endings({}, {.release = time});
  while (count > 0) {
    const HeldLock& lock = locks_[--count];
    endings.add(lock.hold.get(), lock.claim, lock.lease, {{.reason = why}});
  }
  endings.finish();
}

// Releases the first `count` locks, and gives each a new Acquisition, so that it can be asked for again.
void LockSet::start_over(std::size_t count) {
  release_first(count, k_start_over_time, "given back: " + last_name_ + " could not be had");
  for (std::size_t i = 0; i < count; ++i) {
    locks_[i].hold.reset();
    locks_[i].lost = false;
    acquisitions_[i] = acquirer_(locks_[i].claim);
  }
}

}  // namespace klock
