// SPDX-License-Identifier: MIT
// `klock wait`: waits until a lock is free, without taking it.
#include "app/jobs/lock_pattern.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/lookup/resolve_name.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "app/wait/wait_progress.hpp"
#include "app/wait/waiting.hpp"
#include "commands/commands.hpp"
#include "util/backoff.hpp"
#include "util/exit_status.hpp"

#include <algorithm>

namespace klock {
namespace {

using std::chrono::milliseconds;

constexpr Duration k_first_wait_pause = milliseconds(20);
constexpr Duration k_longest_wait_pause = milliseconds(500);
// A lock is free for a moment when its --min-hold ends. A waiter that takes longer than this is frozen or
// dead.
constexpr Duration k_longest_hand_over = std::chrono::seconds(3);
constexpr Duration k_slack = milliseconds(5);  // how long after a lease's expiry we poll

// Polls until nobody holds the lock or the time to wait is over. Never takes the lock.
class FreedomWatch {
 public:
  FreedomWatch(const std::string& name, const Context& context, LockName lock, bool exact,
               SignalReader& signals)
      : name_(name),
        context_(context),
        lock_(std::move(lock)),
        exact_(exact),
        signals_(signals),
        settings_(context.settings),
        policy_(wait_policy(settings_, begun_)),
        progress_(context, name, begun_) {}

  Result<ExitResult> run() {
    const KeptConnection connection(*context_.store);
    for (Backoff pauses(k_first_wait_pause, k_longest_wait_pause);;) {
      KLOCK_TRY(state, poll_store());
      const bool is_free = state && state->occupancy == Occupancy::free;
      if (state && !is_free) hand_over_until_ = BootClock::now() + k_longest_hand_over;
      if (is_free &&
          (state->waiters.empty() || BootClock::now() >= std::min(hand_over_until_, policy_.limit))) {
        if (!exact_) warn_of_hidden_file(context_, name_);
        return ExitResult{k_exit_ok};
      }
      if (!state && !away_) return report_interruption(context_, name_, signals_);
      const Instant now = BootClock::now();
      Instant again = std::min(now + pauses.next(), policy_.limit);
      if (state && !is_free) {
        if (policy_.wait && own_.is_in_the_way(context_, *state))
          if (const auto status = own_.report(context_, name_, true, settings_.conflict_exit_code.value))
            return ExitResult{*status};
        busy_ = to_busy(std::move(*state));
        progress_(busy_);
        if (busy_.holder && busy_.holder->expires_in)
          again = std::min<Instant>(again, now + *busy_.holder->expires_in + k_slack);
      }
      // The time limit may have cut the last poll short, so report an outage only if the poll before it has
      // failed too.
      if (failed_polls_ > 1 && now >= policy_.limit) return Unexpected(*std::move(away_));
      if (!policy_.wait || now >= policy_.limit) {
        const int status = settings_.conflict_exit_code.value;
        report_busy(context_, name_, busy_, true, status);
        return ExitResult{status};
      }
      const Interrupt interrupt{signals_.fd()};
      const Instant earliest = connection.rest(policy_.request_deadline(k_least_contact_time), interrupt);
      if (!sleep_until(std::min(std::max(again, earliest), policy_.limit), interrupt))
        return report_interruption(context_, name_, signals_);
    }
  }

 private:
  // Returns the state of the lock. If the lock is free and --key was not given, returns instead the state of
  // a taken lock that has the same name under another key or matches the name as a pattern, if there is one.
  Result<LockState> inspect() {
    const Interrupt interrupt{signals_.fd()};
    const auto ask = [&](Instant until) { return inspect_lock(*context_.store, lock_, until, interrupt); };
    KLOCK_TRY(state,
              seen_at_ ? ask(policy_.request_deadline(k_least_contact_time)) : policy_.make_contact(ask));
    if (exact_ || state.occupancy != Occupancy::free) return state;
    KLOCK_TRY(others, locks_listed_as(context_, lock_, context_.deadline(), interrupt));
    if (!is_pattern_) {
      KLOCK_TRY(answer, is_pattern(context_, name_, {}));
      is_pattern_ = answer;
    }
    KLOCK_TRY(matches,
              *is_pattern_ ? locks_of_pattern(context_, name_, false, interrupt) : std::vector<LockState>());
    std::ranges::move(matches, std::back_inserter(others));
    for (LockState& other : others) {
      if (other.occupancy != Occupancy::free) return std::move(other);
      if (!other.waiters.empty()) state = std::move(other);
    }
    return state;
  }

  // Returns nullopt if the store is unreachable but may come back (`away_` has the error), or if a signal has
  // arrived (`away_` is empty).
  Result<std::optional<LockState>> poll_store() {
    auto state = inspect();
    const Instant now = BootClock::now();
    if (state) {
      away_.reset();
      failed_polls_ = 0;
      seen_at_ = now;
      return std::optional<LockState>(*std::move(state));
    }
    const bool interrupted = is_raised(Interrupt{signals_.fd()});
    const bool passing = is_transient(state.error().kind) && seen_at_ && now - *seen_at_ < policy_.reconnect;
    if (interrupted) {
      away_.reset();
      return std::nullopt;
    }
    if (passing) {
      away_ = std::move(state).error();
      ++failed_polls_;
      return std::nullopt;
    }
    return Unexpected(std::move(state).error());
  }

  const std::string& name_;
  const Context& context_;
  LockName lock_;
  bool exact_;  // --key was given: ignore other locks of this name
  SignalReader& signals_;
  const Instant begun_ = BootClock::now();
  const Settings& settings_;
  const WaitPolicy policy_;
  WaitProgress progress_;
  SelfDeadlockCheck own_{SelfDeadlockCheck::Purpose::wait, Interrupt{signals_.fd()}};
  Busy busy_;
  std::optional<bool> is_pattern_;
  Instant hand_over_until_{};
  std::optional<Instant> seen_at_;
  std::optional<Error> away_;
  int failed_polls_ = 0;  // how many polls have failed since the store last answered
};

}  // namespace

int wait_until_free(const WaitRequest& request) {
  auto signals = SignalReader::open();
  if (!signals) return report_failure(request.flags, request.name, signals.error());
  const auto context = open_context(request.flags, "wait");
  if (!context) return report_failure(request.flags, request.name, context.error());
  const auto fail = [&](const Error& error) { return context->fail(request.name, error); };
  const auto lock = lock_to_inspect(context->settings.prefix.value, request.name, request.key);
  if (!lock) return fail(lock.error());
  const auto end = FreedomWatch(request.name, *context, *lock, request.key.has_value(), *signals).run();
  if (!end) return fail(end.error());
  if (end->die_of != 0) die_of(end->die_of);
  return end->status;
}

}  // namespace klock
