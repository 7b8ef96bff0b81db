// SPDX-License-Identifier: MIT
#include "app/locking/lock_set.hpp"

#include "app/locking/release_rounds.hpp"
#include "lease/renewer.hpp"
#include "output/message.hpp"
#include "util/interrupt_set.hpp"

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

// Renews the locks that are held already while we wait for another one. Its threads start only with keep(),
// which is normally called when we have to wait, so an uncontended run does not pay for them.
class InterimRenewal {
 public:
  InterimRenewal(std::vector<HeldLock>& locks, Duration ttl, Interrupt signals)
      : locks_(locks), ttl_(ttl), signals_(signals) {}

  Status open() { return interrupts_.add(signals_.fd); }

  // The interrupt is raised by a signal, and when a lock that we renew is lost or gets a stop request.
  // Temporary errors do not raise it, as we would lose our place in the queue.
  Interrupt interrupt() const { return interrupts_.interrupt(); }
  bool signalled() const { return is_raised(signals_); }

  // Starts renewing the first `count` locks, unless that is done already. After a failure the next call tries
  // again.
  void keep(std::size_t count) {
    while (renewers_.size() < count) {
      HeldLock& lock = locks_[renewers_.size()];
      auto renewer = std::make_unique<Renewer>(*lock.hold, lock.lease, ttl_, [](Instant) {});
      renewer->report_ends_only();
      if (!renewer->start() || !interrupts_.add(renewer->event_fd())) return;
      renewers_.push_back(std::move(renewer));
    }
  }

  // Whether one of the renewed locks has been lost, or has got a stop request.
  bool has_ended() {
    for (std::size_t i = 0; i < renewers_.size(); ++i)
      for (const RenewalEvent& event : renewers_[i]->take_events()) {
        if (auto stop_request = stop_request_of(event); stop_request && !stop_request_) {
          stop_request_ = std::move(stop_request);
          stopped_index_ = i;
        }
        ended_ |= stop_request_ || std::holds_alternative<Lost>(event);
      }
    return ended_;
  }
  // The first stop request that has arrived, and the name of the lock that it is for.
  const std::optional<StopRequest>& stop_request() const { return stop_request_; }
  const std::string& stopped_name() const { return locks_[stopped_index_].name; }

  void stop() {
    for (std::size_t i = 0; i < renewers_.size(); ++i) {
      renewers_[i]->stop();
      locks_[i].lease.deadline = renewers_[i]->deadline();
    }
  }

  // Call it after stop(). The lock that we waited for may have become free because the store has lost its
  // data, and with it our other locks.
  bool has_lost_unnoticed() const {
    const Instant limit = BootClock::now() + std::min(k_start_over_time, ttl_ / 10);
    for (std::size_t i = 0; i < renewers_.size() && locks_[i].lease.deadline != k_never; ++i) {
      const auto state = locks_[i].hold->confirm(limit, signals_);
      if (!state) return false;
      if (const auto* gone = std::get_if<Gone>(&*state)) return !gone->removed;
      if (const auto* other = std::get_if<NotMine>(&*state)) return !other->removed;
    }
    return false;
  }

 private:
  std::vector<HeldLock>& locks_;
  const Duration ttl_;
  const Interrupt signals_;
  InterruptSet interrupts_;
  std::vector<std::unique_ptr<Renewer>> renewers_;
  bool ended_ = false;
  std::optional<StopRequest> stop_request_;
  std::size_t stopped_index_ = 0;
};

}  // namespace

LockSet::LockSet(LockStore& store, std::vector<Claim> claims)
    : LockSet([&store](const Claim& claim) { return store.acquire(claim); }, std::move(claims)) {}

LockSet::LockSet(Acquirer acquirer, std::vector<Claim> claims)
    : acquirer_(std::move(acquirer)), claims_(std::move(claims)) {
  const std::string first = claims_.front().lock.key;
  std::sort(claims_.begin(), claims_.end(),
            [](const Claim& a, const Claim& b) { return a.lock.key < b.lock.key; });
  for (Claim& claim : claims_) {
    claim.earlier_locks = locks_.size();
    if (claim.lock.key == first) first_ = locks_.size();
    locks_.push_back({claim.lock.as_typed()});
    acquisitions_.push_back(acquirer_(claim));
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

// Tries once to take all locks. Sets `again` if the caller must start over, because a lock that we had was
// lost while we asked for another. If `again` is set on entry, each lock is renewed as soon as we have it: a
// store may be so slow that the lock is lost before we hear that we must wait for the next.
Result<AcquireResult> LockSet::take_all(const WaitPolicy& policy, Interrupt interrupt,
                                        const Observer& observer, bool& again) {
  InterimRenewal renewal(locks_, claims_.front().ttl, interrupt);
  KLOCK_CHECK(renewal.open());
  Result<AcquireResult> got = Interrupted{};
  std::size_t count = 0;
  const bool keep_at_once = std::exchange(again, false);
  const Instant keep_from = BootClock::now() + renewal_interval(claims_.front().ttl) / 2;
  while (count < locks_.size()) {
    // Many locks in a distant store take a good part of the first lease, even if all are free.
    if (keep_at_once || BootClock::now() >= keep_from) renewal.keep(count);
    HeldLock& next = locks_[count];
    last_name_ = next.name;
    got = take(count, policy, renewal.interrupt(), [&](const Busy& busy) {
      renewal.keep(count);
      return observer(next.name, busy);
    });
    if (got && std::holds_alternative<Lease>(*got)) {
      ++count;
    } else if (!got || !std::holds_alternative<Interrupted>(*got) || renewal.signalled() ||
               renewal.has_ended()) {
      break;
    }
  }
  renewal.stop();
  const bool ended =
      renewal.has_ended() ||
      (count == locks_.size() && (renewal.has_lost_unnoticed() || BootClock::now() >= deadline()));
  if (count == locks_.size()) {
    if (!ended) return lease();
    got = Interrupted{};
  }
  start_over(count);
  if (ended && renewal.stop_request() && !renewal.signalled()) {
    last_name_ = renewal.stopped_name();
    return failure(ErrorKind::forced,
                   describe_release(*renewal.stop_request()) + "; the command was not started");
  }
  again = ended && !renewal.signalled() && got && std::holds_alternative<Interrupted>(*got);
  return got;
}

Instant LockSet::deadline() const {
  Instant earliest = k_never;
  for (const HeldLock& lock : locks_) earliest = std::min(earliest, lock.lease.deadline);
  return earliest;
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
  release_first(locks_.size(), std::min(deadline(), BootClock::now() + k_give_up_time), why);
}

void LockSet::release_first(std::size_t count, Instant limit, const std::string& why) {
  std::vector<Hold*> holds(count);
  for (std::size_t i = 0; i < count; ++i) holds[i] = locks_[i].hold.get();
  release_unused(holds, limit, why);
}

// Releases the first `count` locks, and gives each a new Acquisition, so that it can be asked for again.
void LockSet::start_over(std::size_t count) {
  release_first(count, BootClock::now() + k_start_over_time,
                "given back: " + last_name_ + " could not be had");
  for (std::size_t i = 0; i < count; ++i) {
    locks_[i].hold.reset();
    acquisitions_[i] = acquirer_(claims_[i]);
  }
}

}  // namespace klock
