// SPDX-License-Identifier: MIT
#include "lease/wait_loop.hpp"

#include <algorithm>

namespace klock {
namespace {

using std::chrono::milliseconds;

// The least time that a request gets: enough for one round trip to a nearby store.
constexpr Duration k_least_request_time = milliseconds(150);
// Even past the limit of the wait, a request may take this many times as long as the slowest answered
// request, but no longer than WaitPolicy::first_contact.
constexpr int k_latency_factor = 3;
// The time for leaving the queue of a store that does not answer: just enough to send the request.
constexpr Duration k_cancel_time = milliseconds(20);

// A store that answers, but is not ready for this much longer than a request usually gets, has an outage.
constexpr Duration k_least_stall = std::chrono::seconds(1);

constexpr char k_own_hold_reason[] = "its own caller holds the lock";

class Wait {
 public:
  Wait(Acquisition& acquisition, const WaitPolicy& policy, Interrupt interrupt, const WaitObserver& observer)
      : acquisition_(acquisition), policy_(policy), interrupt_(interrupt), observer_(observer) {}

  Result<AcquireResult> run() {
    for (;;) {
      if (auto end = leave_time_to_reclaim()) return std::move(*end);
      if (auto end = leave_time_to_mark()) return std::move(*end);
      const Instant sent = BootClock::now();
      Instant deadline;
      const auto ask = [&](Instant until) {
        deadline = until;
        return acquisition_.attempt(policy_.wait, until, interrupt_);
      };
      auto attempt =
          busy_ || away_since_ ? ask(policy_.request_deadline(request_time_)) : policy_.make_contact(ask);
      if (!attempt) {
        has_failed_ |= attempt.error().kind == ErrorKind::not_ready &&
                       BootClock::now() >= sent + request_time_ + k_least_stall;
        if (auto end = after_failure(std::move(attempt).error(), deadline)) return std::move(*end);
        continue;
      }
      has_late_grant_ = policy_.await_mark && is_late_grant(*attempt, sent);
      if (!std::holds_alternative<Interrupted>(*attempt)) on_answer(BootClock::now() - sent);
      if (has_late_grant_) continue;  // the next attempt renews the hold, unless the mark has come
      if (const auto* lease = std::get_if<Lease>(&*attempt)) return AcquireResult(*lease);
      if (std::holds_alternative<Interrupted>(*attempt)) return give_up(Interrupted{});
      if (auto* done = std::get_if<Completed>(&*attempt)) return give_up(std::move(*done));
      if (auto end = on_busy(std::get<Busy>(std::move(*attempt)), sent)) return std::move(*end);
    }
  }

 private:
  using End = std::optional<Result<AcquireResult>>;

  bool is_own() const { return policy_.is_own && policy_.is_own(*busy_); }
  bool has_awaited_release() const {
    return !policy_.wait && policy_.await_release && policy_.await_release(*busy_);
  }
  bool is_overdue() { return policy_.is_overdue && policy_.is_overdue(*busy_); }
  bool waits_out_errors() const { return busy_ || policy_.waits_for_store; }

  bool insists_after(ErrorKind kind) const {
    return policy_.insists && (kind == ErrorKind::evicting || kind == ErrorKind::not_ready ||
                               (kind == ErrorKind::unreachable && !policy_.falls_back));
  }

  // A stall that ends before our request times out is an outage too. If the holder's lease has run out, the
  // stall may have begun long before the request, so any delay counts.
  bool is_late_grant(const Attempt& attempt, Instant sent) const {
    const auto* const lease = std::get_if<Lease>(&attempt);
    const Instant now = BootClock::now();
    const auto left = busy_ && busy_->holder ? busy_->holder->expires_in : std::nullopt;
    const bool has_expired = left && std::chrono::ceil<Milliseconds>(now - busy_at_) >= *left;
    return lease != nullptr && !lease->joined && waits_out_errors() &&
           now > sent + request_time_ + (has_expired ? Duration() : k_least_stall);
  }

  Result<AcquireResult> give_up(AcquireResult outcome) {
    acquisition_.cancel(end_, BootClock::now() + request_time_);
    return outcome;
  }

  // Takes the answer to the attempt of the time `sent`. Returns like sleep().
  End on_busy(Busy busy, Instant sent) {
    const bool is_first = !busy_;
    busy_at_ = sent;
    busy_ = std::move(busy);
    if (busy_->pause) return give_up(*busy_);
    if (is_first && has_awaited_release()) return std::nullopt;
    pauses_.restart();
    if (auto end = after_busy()) return end;
    if (policy_.on_wait) policy_.on_wait(*busy_);
    return sleep();
  }

  // Returns the result if the answer in `busy_` ends the wait.
  End after_busy() {
    const bool overdue = is_overdue();
    if (!policy_.wait || busy_->full) {
      is_own();  // the callback remembers its answer for the caller's message
      return AcquireResult(*busy_);
    }
    if (overdue) {
      end_ = {EventKind::timed_out, is_own() ? k_own_hold_reason : "its holder is overdue"};
      return give_up(*busy_);
    }
    if (policy_.is_deadlocked && policy_.is_deadlocked(*busy_)) {
      end_ = {EventKind::gave_up, "the holder may be waiting for it"};
      return give_up(*busy_);
    }
    return std::nullopt;
  }

  // Makes a last attempt when the time limit is reached, to learn who has the lock now. The attempt also
  // leaves the queue.
  Result<AcquireResult> final_attempt() {
    auto last = acquisition_.attempt(false, policy_.request_deadline(request_time_), interrupt_);
    if (last && std::holds_alternative<Lease>(*last)) return AcquireResult(std::get<Lease>(*last));
    if (last && std::holds_alternative<Busy>(*last)) {
      busy_ = std::get<Busy>(*std::move(last));
      if (busy_->pause) return give_up(*busy_);
      is_overdue();  // the callback remembers its answer for the caller's message
      return AcquireResult(*busy_);
    }
    end_ = {last ? EventKind::gave_up : EventKind::timed_out, {}};
    if (last && std::holds_alternative<Completed>(*last))
      return give_up(std::get<Completed>(*std::move(last)));
    return last ? give_up(Interrupted{}) : give_up(*busy_);
  }

  void report_outage(const Error& error) {
    if (away_since_) return;
    away_since_ = BootClock::now();
    if (policy_.on_away) policy_.on_away(error);
  }
  void on_answer(Duration latency) {
    request_time_ = std::max(request_time_, std::min(k_latency_factor * latency, policy_.first_contact));
    has_failed_ = false;
    if (!away_since_) return;
    if (policy_.on_back) policy_.on_back(BootClock::now() - *away_since_);
    away_since_.reset();
  }

  End leave_time_to_reclaim() {
    while (busy_ && away_since_ && policy_.is_free) {
      const Instant deadline = policy_.request_deadline(request_time_);
      auto is_free = policy_.is_free(deadline, interrupt_);
      if (is_free.value_or(false))
        sleep_until(std::min(policy_.outage_limit(), BootClock::now() + policy_.reclaim_time), interrupt_);
      if (is_raised(interrupt_)) return give_up(Interrupted{});
      // Go on to the attempt after a permanent error too: a user who may not inspect the lock may still be
      // allowed to take it.
      if (is_free || !is_transient(is_free.error().kind)) break;
      if (auto end = after_failure(std::move(is_free).error(), deadline)) return end;
    }
    return std::nullopt;
  }

  End leave_time_to_mark() {
    while ((away_since_ || has_late_grant_) && policy_.await_mark) {
      const Instant deadline = policy_.request_deadline(request_time_);
      Status waited = policy_.await_mark(deadline, interrupt_);
      if (is_raised(interrupt_)) return give_up(Interrupted{});
      if (waited) break;
      if (auto end = after_failure(std::move(waited).error(), deadline)) return end;
    }
    return std::nullopt;
  }

  End after_failure(Error error, Instant deadline) {
    // A first failure at the time limit counts as a timeout and not as an outage, because the limit may have
    // cut the attempt short.
    if (busy_ && !has_failed_ && is_transient(error.kind) && BootClock::now() >= policy_.limit) {
      end_ = {EventKind::timed_out, {}};
      return give_up(*busy_);
    }
    // During an outage keep the earlier error, which says more than that of a try that the deadline cut
    // short. But a sign of life must not get lost, as it rules out the fallback of --if-unavailable.
    const bool silent = BootClock::now() >= deadline;
    const bool is_sign_of_life = error.kind == ErrorKind::not_ready && error_.kind == ErrorKind::unreachable;
    if (!silent || !away_since_ || is_sign_of_life) error_ = std::move(error);
    has_failed_ = true;
    return after_error(silent ? k_cancel_time : request_time_);
  }

  // Gives up after an error, or pauses before the next attempt. A permanent error or the time limit always
  // ends the wait. WaitPolicy::insists is the exception. Without WaitPolicy::waits_for_store, we also give up
  // if the store has never answered, or has been unreachable for WaitPolicy::reconnect.
  End after_error(Duration cancel_time) {
    end_ = {EventKind::gave_up, error_.what};
    const Instant now = BootClock::now();
    const bool away_too_long =
        away_since_ && !policy_.waits_for_store && now - *away_since_ >= policy_.reconnect;
    const bool gives_up =
        !waits_out_errors() || away_too_long || now >= policy_.outage_limit() || !is_transient(error_.kind);
    if (gives_up && !insists_after(error_.kind)) {
      acquisition_.cancel(end_, now + cancel_time);
      return Result<AcquireResult>(Unexpected(std::move(error_)));
    }
    report_outage(error_);
    if (!sleep_until(std::min(policy_.outage_limit(), now + pauses_.next()), interrupt_))
      return give_up(Interrupted{});
    return std::nullopt;
  }

  // Blocks until it is time for another attempt (nullopt), or returns the result if the wait is over.
  End sleep() {
    const Instant retry_at = std::min(policy_.limit, busy_->retry_at);
    Instant observe_at = observer_ ? observer_(*busy_) : k_never;
    for (Instant ask_own = policy_.ask_own_from;;) {
      if (BootClock::now() >= ask_own) {
        ask_own = k_never;
        if (is_own()) {
          end_ = {EventKind::gave_up, k_own_hold_reason};
          return give_up(*busy_);
        }
      }
      auto wake = acquisition_.wait_for_change(std::min({retry_at, observe_at, ask_own}), interrupt_);
      if (!wake) {
        if (BootClock::now() >= policy_.limit) return final_attempt();
        error_ = std::move(wake).error();
        return after_error(request_time_);
      }
      if (*wake == Wake::interrupted) return give_up(Interrupted{});
      const Instant now = BootClock::now();
      if (now >= policy_.limit) return final_attempt();
      if (*wake == Wake::changed || now >= retry_at) return std::nullopt;
      if (now >= observe_at) observe_at = observer_(*busy_);
    }
  }

  Acquisition& acquisition_;
  const WaitPolicy& policy_;
  const Interrupt interrupt_;
  const WaitObserver& observer_;
  WaitEnd end_;               // what the log is to say if we leave the queue
  std::optional<Busy> busy_;  // the latest Busy answer; nullopt before the first
  std::optional<Instant> away_since_;
  Instant busy_at_{};  // when the attempt for `busy_` was sent
  bool has_late_grant_ = false;
  bool has_failed_ = false;                       // an attempt has failed since the last answer
  Duration request_time_ = k_least_request_time;  // the time that a request gets even past the limit
  Error error_{ErrorKind::internal, {}};          // why the store is unreachable
  Backoff pauses_ = k_outage_pauses;
};

}  // namespace

Result<AcquireResult> acquire(Acquisition& acquisition, const WaitPolicy& policy, Interrupt interrupt,
                              const WaitObserver& observer) {
  return Wait(acquisition, policy, interrupt, observer).run();
}

Result<Attempt> give_back(std::unique_ptr<Acquisition> granted, Result<std::optional<Pause>> pause,
                          Instant deadline) {
  const HoldEnd end{EventKind::gave_up, pause ? k_paused_reason : pause.error().what};
  static_cast<void>(granted->take_hold()->release(end, deadline, {}));
  KLOCK_CHECK(pause);
  return Busy{.pause = *std::move(pause)};
}

}  // namespace klock
