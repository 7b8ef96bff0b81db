// SPDX-License-Identifier: MIT
#include "lease/renewer.hpp"

#include "util/backoff.hpp"

#include <sys/eventfd.h>

#include <algorithm>
#include <cerrno>

namespace klock {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration k_shortest_pause = milliseconds(20);
constexpr Duration k_after_error = milliseconds(100);
constexpr Duration k_noticeable = seconds(1);

void raise_event(int fd) {
  eventfd_write(fd, 1);
}

std::string seconds_text(Duration value) {
  return std::to_string(std::chrono::round<seconds>(value).count()) + " s";
}

}  // namespace

// The interval is counted from when the lease was asked for, not from now: the answer may have been slow, and
// the lease may have been renewed before it was handed to the caller.
Instant first_renewal(const Lease& lease, Duration ttl) {
  if (lease.deadline == k_never) return k_never;
  return next_renewal(lease, ttl, lease.joined ? lease.acquired_at : lease_start(lease.deadline, ttl));
}

// An ancestor renews a joined hold with its own ttl, so for such a hold the interval follows from the time
// that is left.
Instant next_renewal(const Lease& lease, Duration ttl, Instant asked_at) {
  if (lease.deadline == k_never) return k_never;
  if (!lease.joined) return asked_at + renewal_interval(ttl);
  return asked_at + std::max(renewal_interval(lease.deadline - asked_at), k_shortest_pause);
}

void RenewalTries::note_wake_up(Instant now, Instant due) {
  const bool late = due != k_never && now - due > k_noticeable && !in_trouble_;
  overslept_ = late ? now - due : Duration::zero();
}

std::string RenewalTries::why_expired() const {
  if (!own_fault_.empty()) return "it could not be renewed: " + own_fault_;
  if (overslept_ == Duration::zero()) return "it could not be renewed in time";
  return "klock was suspended for " + seconds_text(overslept_) + ", beyond the end of the lease";
}

// A server that is there but slow would fail every try of the usual length, so it gets twice the time of the
// last try. The second half of the lease is kept for the quick tries on which survivable_outage() counts.
Instant RenewalTries::end_of_try(Instant now, Instant deadline) const {
  const Instant patient = std::min(now + 2 * answer_time_, deadline - ttl_ / 2);
  const Instant end = std::min(deadline, std::max(now + renewal_timeout(ttl_), patient));
  // A connection from the time of the outage may never answer, even if a proxy has accepted it. So a new try
  // begins once the longest outage is over that the work is to survive.
  const Instant last_chance = deadline - stop_margin_ - time_to_reconnect(ttl_);
  return in_trouble_ && now < last_chance ? std::min(end, last_chance) : end;
}

bool RenewalTries::note_try(Instant begun, const Error* error) {
  const bool has_answered = error == nullptr || error->kind == ErrorKind::not_ready;
  answer_time_ = has_answered ? BootClock::now() - begun : Duration();
  own_fault_ = error != nullptr && error->kind == ErrorKind::system ? error->what : "";
  return std::exchange(in_trouble_, error != nullptr) != (error != nullptr);
}

std::optional<Lost> loss_in(const Renewal& renewal) {
  if (const auto* gone = std::get_if<Gone>(&renewal))
    return Lost{"its record is gone from the store", gone->removed};
  if (const auto* other = std::get_if<NotMine>(&renewal))
    return Lost{"somebody else holds it now", other->removed,
                other->holder ? std::make_shared<const Holder>(*other->holder) : nullptr};
  return std::nullopt;
}

Renewer::Renewer(Hold& hold, Lease lease, Duration ttl, std::function<void(Instant)> on_extended)
    : hold_(hold), lease_(lease), ttl_(ttl), on_extended_(std::move(on_extended)) {}

Renewer::~Renewer() {
  stop();
}

Status Renewer::make_thread() {
  for (Fd* event : {&stop_requested_, &events_ready_}) {
    if (!*event) event->reset(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    if (!*event) return system_failure("cannot prepare the renewal thread", errno);
  }
  if (const int code = thread_->reserve(); code != 0)
    return system_failure("cannot start the renewal thread", code);
  return {};
}

Status Renewer::reserve() {
  if (lease_.deadline == k_never) return {};
  auto made = make_thread();
  if (!made) made.error().hint = k_thread_hint;
  return made;
}

Status Renewer::start(Instant from) {
  KLOCK_CHECK(make_thread());
  if (std::exchange(started_, true)) return {};
  thread_->run([this, from] {
    if (from == Instant() || sleep_until(from, Interrupt{stop_requested_.get()})) run();
  });
  return {};
}

bool Renewer::start_or_poll() {
  if (!started_ && !start()) poll_now();
  return started_;
}

void Renewer::poll_now() {
  if (!started_ && lease_.deadline == k_never)
    started_ = !renew_once(BootClock::now());  // once renewing has ended, poll no more
}

void Renewer::stop() {
  // Even if the thread was never started, why_expired() must learn whether we were frozen past the first
  // renewal.
  if (!started_) return tries_.note_wake_up(BootClock::now(), first_due());
  raise_event(stop_requested_.get());
  thread_->join();
}

std::vector<RenewalEvent> Renewer::take_events() {
  const Locked locked(mutex_);
  eventfd_t count = 0;
  eventfd_read(events_ready_.get(), &count);
  return std::exchange(events_, {});
}

void Renewer::report(RenewalEvent event) {
  if (ends_only_ && !std::holds_alternative<Lost>(event) && !std::holds_alternative<StopAsked>(event)) return;
  const Locked locked(mutex_);
  events_.push_back(std::move(event));
  raise_event(events_ready_.get());
}

// Blocks until the renewal is due or, unless renewals are failing, until the store reports a change. Returns
// false if stop() has interrupted the wait.
bool Renewer::wait_until_due(Instant due) {
  const Interrupt interrupt{stop_requested_.get()};
  if (tries_.in_trouble()) return sleep_until(due, interrupt);
  const auto wake = hold_.wait_for_change(due, interrupt);
  if (wake) return *wake != Wake::interrupted;
  // Perhaps the connection is gone: find out by renewing, but never in a tight loop.
  const Instant soon = std::min(due, BootClock::now() + k_after_error);
  return sleep_until(soon, interrupt);
}

void Renewer::run() {
  Instant due = first_due();
  Backoff pauses(k_shortest_pause, k_longest_renewal_pause);
  for (;;) {
    const bool interrupted = !wait_until_due(due);
    const Instant now = BootClock::now();
    tries_.note_wake_up(now, due);
    if (interrupted) return;
    // Check this first: after being suspended or frozen we must not assume that we still hold the lock.
    if (now >= lease_.deadline) {
      report(Lost{why_expired(), std::nullopt, nullptr, true});
      return;
    }
    if (!renew_once(now)) return;
    if (tries_.in_trouble()) {
      due = std::min(BootClock::now() + pauses.next(), lease_.deadline);
    } else {
      due = next_renewal(lease_, ttl_, now);
      pauses.restart();
    }
  }
}

// Renews once and reports the outcome. Returns false when renewing should end.
bool Renewer::renew_once(Instant now) {
  auto renewal = hold_.renew(tries_.end_of_try(now, lease_.deadline), Interrupt{stop_requested_.get()});
  if (!renewal) {
    if (tries_.note_try(now, &renewal.error())) report(Trouble{std::move(renewal).error(), lease_.deadline});
    return true;
  }
  if (std::holds_alternative<Interrupted>(*renewal)) return false;
  if (auto lost = loss_in(*renewal)) {
    report(*std::move(lost));
    return false;
  }
  auto& renewed = std::get<Renewed>(*renewal);
  lease_.deadline = renewed.deadline;
  on_extended_(renewed.deadline);
  if (tries_.note_try(now, nullptr)) report(Recovered{});
  if (renewed.reclaimed) report(Reclaimed{});
  if (!renewed.stop) return true;
  // After the first stop request, report another only if it is a release by token, which may end the hold at
  // once.
  if (!std::exchange(asked_, true) || renewed.stop->released) report(StopAsked{std::move(*renewed.stop)});
  return true;
}

}  // namespace klock
