// SPDX-License-Identifier: MIT
#include "app/holds/blocking_endings.hpp"

#include "supervise/signals.hpp"

#include <algorithm>
#include <array>

namespace klock {
namespace {

constexpr Duration k_shortest_turn = Milliseconds(20);
constexpr Duration k_first_turn = std::chrono::seconds(1);
constexpr Duration k_longest_turn = std::chrono::hours(1);
constexpr Duration k_time_to_settle_hold = std::chrono::seconds(1);

// Such a hold gets one short try.
bool is_lost(const HoldEnding& ending) {
  return ending.plan().hold == EndPlan::Hold::lost;
}

}  // namespace

HoldEnding& BlockingEndings::add(Hold* hold, const Claim& claim, const Lease& lease, EndPlan plan) {
  entries_.push_back({{hold, claim, lease, {std::move(plan), patience_, lease.deadline, BootClock::now()}}});
  return entries_.back().ending;
}

HoldEnding& BlockingEndings::of(const Hold& hold) {
  return std::ranges::find(entries_, &hold, &Entry::hold)->ending;
}

void BlockingEndings::on_signal() {
  is_signalled_ = true;
  for (Entry& entry : entries_) entry.ending.on_signal(BootClock::now());
}

// Signals that have come together count as one.
void BlockingEndings::take_signals() {
  bool has_come = false;
  while (const auto signal = take_signal(options_.signals.fd))
    has_come |= ends_waiting(static_cast<int>(signal->ssi_signo));
  if (has_come) on_signal();
}

// A mark is added only once no other hold can turn out to be lost.
void BlockingEndings::finish() {
  run_until(HoldEnding::Step::add_mark);
  run_until(HoldEnding::Step::finish);
}

// A first turn lasts a second, or less if that is needed to try all holds in time. Each further turn is twice
// as long, and the last hold gets three times as much.
void BlockingEndings::run_until(HoldEnding::Step step) {
  const auto is_open = [step](const Entry& entry) { return entry.ending.stage() < step; };
  for (std::optional<Duration> time; std::ranges::any_of(entries_, is_open);) {
    take_signals();
    const Instant now = BootClock::now();
    Duration share = k_first_turn;
    for (Entry& entry : entries_)
      if (!is_lost(entry.ending))
        share = std::min(share, (entry.ending.next(now).until - now) / (std::ssize(entries_) + 1));
    time = time ? std::min(2 * *time, k_longest_turn) : std::max(share, k_shortest_turn);
    Instant due = k_never;
    for (Entry& entry : entries_) {
      const int factor = std::ranges::count_if(entries_, is_open) == 1 ? 3 : 1;
      due = std::min(due, take_turn(entry, step, factor * *time));
    }
    if (due != k_never) sleep_until(due, options_.signals);
  }
}

// Performs steps before `last`, until one has to be repeated. Returns when that is due, or else k_never.
Instant BlockingEndings::take_turn(Entry& entry, HoldEnding::Step last, Duration time) {
  using enum HoldEnding::Step;
  for (std::optional<HoldEnding::Step> performed;;) {
    const Instant now = BootClock::now();
    const auto [step, until] = entry.ending.next(now);
    if (entry.ending.stage() >= last) return k_never;
    if (step == wait) return until;
    if (std::exchange(performed, step) == step) return now;
    if (step == log_survivors) klock::log_survivors(*options_.store, entry);
    if (step == flush) this->flush();
    if (step == release) request(entry, step, is_lost(entry.ending) ? until : std::min(until, now + time));
    if (step == verify)
      verify_releases(*options_.store, std::array<EndingHold*, 1>{&entry}, k_time_to_verify);
    if (step == add_mark) request(entry, step, until);
    if (!entry.ending.outcome().was_lost) continue;
    for (Entry& other : entries_) other.ending.on_other_lock_lost();
  }
}

// The release could not tell a loss during the work from one during the flush, so we ask first.
void BlockingEndings::flush() {
  for (Entry& entry : entries_) {
    if (entry.hold == nullptr) continue;
    const Instant now = BootClock::now();
    const Duration time = std::min(k_time_to_settle_hold, (entry.lease.deadline - now) / 4);
    const auto state = entry.hold->confirm(now + time, {});
    if (const auto* const held = state ? std::get_if<Renewed>(&*state) : nullptr; held && !held->stop)
      entry.ending.on_settled();
  }
  const Status flushed = options_.flush();
  for (Entry& entry : entries_) entry.ending.on_flushed(flushed, BootClock::now());
}

// Only a mark is worth keeping the caller waiting for a password. The login is tried before the request, or a
// password that arrives between the two would make the refusal look final.
void BlockingEndings::request(Entry& entry, HoldEnding::Step step, Instant deadline) {
  const Interrupt signals = options_.signals;
  const bool takes_our_login =
      !entry.ending.owes_mark() || !options_.store->capabilities().leases ||
      (entry.is_refused &&
       options_.store->attach(for_attached_hold(entry.claim))->confirm(deadline, signals));
  Status done;
  if (step == HoldEnding::Step::add_mark) {
    done = add_marks(*options_.store, std::array<EndingHold*, 1>{&entry}, takes_our_login, deadline, signals);
  } else {
    const auto released =
        entry.hold->release(entry.ending.end(), deadline, is_lost(entry.ending) ? Interrupt() : signals);
    report_release(entry.ending, released, takes_our_login, deadline);
    if (!released) done = Unexpected(released.error());
    if (!released && options_.on_unanswered) options_.on_unanswered();
  }
  entry.is_refused = !done && done.error().kind == ErrorKind::refused;
  if (entry.ending.stage() == step) take_signals();
}

}  // namespace klock
