// SPDX-License-Identifier: MIT
#include "app/locking/newest_wins.hpp"

#include "holder/hold_environment.hpp"
#include "holder/hold_label.hpp"
#include "output/escape.hpp"
#include "util/text/number.hpp"
#include "util/text/unicode.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace klock {
namespace {

constexpr Duration k_newest_poll = Milliseconds(500);
// For this long even an offline waiter polls, as the runs ahead may be older ones that are about to leave.
constexpr Duration k_burst_time = std::chrono::seconds(2);
constexpr Duration k_usual_answer_time = Milliseconds(500);

// A request is stored as its number, a space and its description. The number has a fixed width, so that texts
// compare like their numbers. The description has the run's id, so no two runs have the same text.
constexpr std::size_t k_number_width = 18;
// A new run's number exceeds the last by at least this much. The gap is for runs that raise their numbers,
// which must stay below that of any run that arrives later.
constexpr std::int64_t k_number_gap = 1000;
// Runs whose numbers are this close have started at the same moment. Numbers are microseconds.
constexpr std::int64_t k_same_moment = 100'000;

std::string arrival_text(std::int64_t number, const std::string& description) {
  const std::string digits = std::to_string(number);
  const std::string text = std::string(k_number_width - digits.size(), '0') + digits + ' ' + description;
  return std::string(first_bytes(text, NewestStore::k_longest_text));
}

Result<std::int64_t> arrival_number(const std::string& text) {
  if (text.empty()) return 0;
  const auto number = to_number<std::int64_t>(text.substr(0, k_number_width));
  if (number && text.starts_with('0') && text.find(' ') == k_number_width) return *number;
  return failure(ErrorKind::protocol, "the record of the newest request is damaged",
                 "remove it; see klock-troubleshooting(7)");
}

}  // namespace

class NewestWins::Waiter final : public Acquisition {
 public:
  Waiter(NewestWins& run, Claim claim)
      : run_(run), claim_(std::move(claim)), inner_(run.context_.store->acquire(claim_)) {}

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    const KeptConnection connection(*run_.context_.store);
    auto outcome = attempt_if_newest(enqueue, deadline, interrupt);
    if (!outcome && is_raised(interrupt)) return Interrupted{};
    return outcome;
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return inner_->wait_for_change(until, interrupt);
  }
  std::unique_ptr<Hold> take_hold() override { return inner_->take_hold(); }

  void cancel(const WaitEnd& given, Instant deadline) override {
    const WaitEnd end = run_.superseded_ ? WaitEnd{EventKind::gave_up, *run_.superseded_} : given;
    // A superseded run ends silently, so the log must not miss it because the store is slow for a moment.
    if (run_.superseded_) deadline = std::max(deadline, run_.context_.deadline());
    if (state_ == State::holding) {
      static_cast<void>(inner_->take_hold()->release({EventKind::gave_up, end.reason}, deadline, {}));
      return;
    }
    inner_->cancel(end, deadline);
    if (state_ == State::queued || !run_.superseded_) return;
    // The store logs the end of a wait only for a run that has joined the queue.
    Event event = event_of(end.kind, claim_);
    event.reason = end.reason;
    static_cast<void>(run_.context_.store->history().record(event, deadline, {}));
  }

 private:
  Result<Attempt> attempt_if_newest(bool enqueue, Instant deadline, Interrupt interrupt) {
    const bool is_due = BootClock::now() >= run_.next_check_;
    if (is_due) KLOCK_CHECK(run_.check(deadline, interrupt));
    if (run_.superseded_) return Completed{};
    const Instant asked_at = BootClock::now();
    KLOCK_TRY(outcome, inner_->attempt(enqueue, deadline, interrupt));
    if (auto* busy = std::get_if<Busy>(&outcome)) {
      if (busy->pause) return outcome;
      const bool is_new = std::exchange(state_, State::queued) != State::queued;
      if (is_new && claim_.lock.key == run_.claim_.lock.key) run_.note_place(asked_at, deadline, interrupt);
      if (enqueue && (is_due || is_new)) run_.warn_once(run_.replace_holder(deadline, interrupt));
      if (is_new) burst_end_ = BootClock::now() + k_burst_time;
      if (!busy->is_offline || run_.next_check_ < burst_end_)
        busy->retry_at = std::min(busy->retry_at, run_.next_check_);
    } else if (const auto* lease = std::get_if<Lease>(&outcome)) {
      // This check decides. A newer run that has had the lock before us has recorded itself before that, and
      // one that records itself after this check gets the lock after us.
      state_ = State::holding;
      if (!lease->joined) KLOCK_CHECK(run_.check(deadline, interrupt));
    }
    if (run_.superseded_) return Completed{};
    return outcome;
  }

  NewestWins& run_;
  const Claim claim_;
  const std::unique_ptr<Acquisition> inner_;
  Instant burst_end_{};
  enum class State { outside, queued, holding } state_ = State::outside;
};

std::unique_ptr<Acquisition> NewestWins::acquire(Claim claim) {
  return std::make_unique<Waiter>(*this, std::move(claim));
}

std::string NewestWins::describe_us() const {
  return describe_process(claim_.who) + ", id " + claim_.token.id();
}

// Whether one of our callers holds the lock. Their tokens count even if our environment has lost them, as the
// run then recovers them.
Result<bool> NewestWins::is_nested(Instant deadline, Interrupt interrupt) const {
  std::vector<Token> tokens = claim_.ancestors;
  for (KnownToken& known : parse_tokens(values_among_ancestors("KLOCK_HELD")))
    tokens.push_back(std::move(known.token));
  if (tokens.empty()) return false;
  const auto state = context_.store->inspect(claim_.lock, deadline, interrupt);
  // If we may not inspect the lock, the first attempt tells: a nested run joins the hold, and never checks
  // again.
  if (!state && state.error().kind == ErrorKind::refused) return next_check_ == Instant{};
  KLOCK_CHECK(state);
  return is_among(state->holders, tokens);
}

// Whether the run is going to be skipped by --once. Such a run must not take the place of one that has work.
bool NewestWins::is_done(Instant deadline) const {
  MarkStore* const marks = context_.store->facets().marks;
  return claim_.once && marks != nullptr &&
         marks->mark(claim_.lock, claim_.once->key, deadline).value_or(std::nullopt);
}

// Sets `superseded_` if the store knows a newer request. Otherwise it records ours, also if the store has
// lost that record in a restart or failover.
Status NewestWins::check(Instant deadline, Interrupt interrupt) {
  NewestStore& store = *context_.store->facets().newest;
  if (ours_.empty()) {
    KLOCK_TRY(nested, is_nested(deadline, interrupt));
    if (nested || is_done(deadline)) {
      next_check_ = BootClock::now() + k_newest_poll;
      return {};
    }
    KLOCK_TRY(last, store.raise_newest(claim_.lock, {}, deadline, interrupt).and_then(arrival_number));
    // The clock orders runs only if they arrive at the same moment, if the store has lost its record, or if
    // another run has started and arrived while an outage or a slow connection kept us away.
    const std::int64_t now = wall_us();
    const bool is_overtaken = now - started_us_ > k_same_moment && started_us_ < last && last <= now;
    first_number_ = is_overtaken ? started_us_ : std::max(last + k_number_gap, started_us_);
    ours_ = arrival_text(first_number_, describe_us());
  }
  KLOCK_TRY(newest, store.raise_newest(claim_.lock, ours_, deadline, interrupt));
  KLOCK_TRY(number, arrival_number(newest));
  next_check_ = BootClock::now() + k_newest_poll;
  if (newest <= ours_) return {};
  if (number < std::min(later_from_, first_number_ + k_same_moment) && is_earlier(newest)) {
    ours_ = arrival_text(number + 1, describe_us());
    return check(deadline, interrupt);
  }
  superseded_ = "superseded by " + terminal_safe(newest.substr(k_number_width + 1));
  return {};
}

// Notes who was there before us, once we have joined the queue. If the store does not tell, the numbers
// alone decide. A later run may have the same description, as in containers, but its number gives it away.
void NewestWins::note_place(Instant asked_at, Instant deadline, Interrupt interrupt) {
  if (later_from_ != 0 || ours_.empty()) return;
  queued_at_ = asked_at;
  NewestStore& store = *context_.store->facets().newest;
  const auto last = store.raise_newest(claim_.lock, {}, deadline, interrupt).and_then(arrival_number);
  later_from_ = last.value_or(0) + k_number_gap;
  const LockState state = context_.store->inspect(claim_.lock, deadline, interrupt).value_or(LockState{});
  const auto describe = [](const klock::Waiter& waiter) { return describe_process(waiter.who); };
  const auto us = std::ranges::find(state.waiters, describe_process(claim_.who), describe);
  if (us == state.waiters.end()) return;
  std::transform(state.waiters.begin(), us, std::back_inserter(earlier_), describe);
  // A younger hold may be that of a later run, which has passed us while we were frozen.
  for (const Holder& holder : state.holders)
    if (us->waiting && holder.held >= us->waiting) earlier_.push_back(describe_process(holder.who));
  next_check_ = BootClock::now();
}

// Whether `text` is of a run that was there before us. A run that has our own description never counts.
bool NewestWins::is_earlier(const std::string& text) const {
  const auto is_of = [&](const std::string& who) { return text.find(who + ", id ") == k_number_width + 1; };
  return !is_of(describe_process(claim_.who)) && std::ranges::any_of(earlier_, is_of);
}

// Asks a replaceable holder to stop. The order of the steps keeps us from stopping a newer run:
// 1. We see the holder, which has recorded itself before it took the lock.
// 2. We find that we are still the newest, so that holder is older.
// 3. The request names that very hold, and does not reach a later one.
Status NewestWins::replace_holder(Instant deadline, Interrupt interrupt) {
  if (!claim_.who.replaceable || ours_.empty()) return {};
  const Instant asked_at = BootClock::now();
  KLOCK_TRY(state, context_.store->inspect(claim_.lock, deadline, interrupt));
  // If we were frozen or cut off before the request arrived, the ages in the answer are those of a later
  // time.
  const Instant seen_at = std::max(asked_at, BootClock::now() - k_usual_answer_time);
  // The margin is for clocks of different speeds, and for the rounding of a hold's age.
  const Duration waited = (seen_at - std::min(seen_at, queued_at_)) * 98 / 100 - Milliseconds(5);
  // A holder without a fence has not claimed its grant. That holder, or one that has come while we waited,
  // leaves by its own check if it is older. If it stays, it is newer, even if the store has lost the record
  // of that.
  std::erase_if(state.holders, [&](const Holder& holder) {
    return !holder.who.replaceable || holder.cooldown || holder.stop || holder.fence == 0 ||
           holder.id == claim_.token.id() || (holder.held && *holder.held < waited);
  });
  if (state.holders.empty() || state.pause) return {};
  KLOCK_CHECK(check(deadline, interrupt));
  if (superseded_) return {};
  const EvictionRequest request{
      claim_.lock,
      {.by = who_am_i(), .reason = "replaced by " + describe_us(), .replaces = true},
      EvictionRequest::How::ask,
      deadline - BootClock::now()};
  for (const auto& result : context_.store->evict(request, state.holders)) KLOCK_CHECK(result);
  return {};
}

// A failure to stop the holder does not end the wait, because the newest run must not be lost. The next check
// tries again.
void NewestWins::warn_once(const Status& replaced) {
  if (replaced || is_transient(replaced.error().kind) || std::exchange(has_warned_, true)) return;
  context_.tell(claim_.lock.as_typed(), "cannot stop the holder: " + replaced.error().what, "waiting for it");
}

}  // namespace klock
