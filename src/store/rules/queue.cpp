// SPDX-License-Identifier: MIT
#include "store/rules/queue.hpp"

#include <algorithm>
#include <tuple>

namespace klock::rules {
namespace {

constexpr Time k_turn = std::chrono::seconds(1);

// Until when later claims must not pass the waiter.
Time respected_until(const Draft& draft, const Entry& waiter, bool is_admitted) {
  if (waiter.asleep || waiter.passed) return {};
  return is_admitted ? std::max(waiter.expires, draft.header().freed + k_turn) : waiter.expires;
}

}  // namespace

Admission::Admission(const Draft& draft) {
  for (const Entry* hold : draft.holds()) add(*hold);
}

void Admission::add(const Entry& hold) {
  is_held_ = true;
  is_exclusive_ = is_exclusive_ || hold.mode == Mode::exclusive;
  if (hold.mode != Mode::slots) return;
  slots_ = hold.slots;
  ++slots_taken_;
}

std::size_t Admission::other_slots(const Entry& claim) const {
  return claim.mode == Mode::slots && slots_ != claim.slots ? slots_ : 0;
}

bool Admission::admits(const Entry& claim) const {
  if (claim.mode == Mode::exclusive) return !is_held_;
  if (is_exclusive_) return false;
  return claim.mode == Mode::shared || (other_slots(claim) == 0 && slots_taken_ < claim.slots);
}

Turn turn_of(const Draft& draft, const Entry& waiter) {
  Turn turn;
  for (const Entry* hold : draft.holds()) turn.changes_at = std::min(turn.changes_at, draft.end_of(*hold));
  // The waiters before us are admitted in thought, one by one. The first that has to wait blocks the rest.
  Admission admission(draft);
  bool is_blocked = false;
  for (const Entry* other : draft.waiters()) {
    if (std::tie(other->ticket, other->id) >= std::tie(waiter.ticket, waiter.id)) break;
    if (other->expires > draft.now()) ++turn.ahead;
    if (is_blocked) continue;
    const bool is_admitted = admission.admits(*other);
    const Time until = respected_until(draft, *other, is_admitted);
    if (until <= draft.now()) {
      if (until != Time()) turn.silent.push_back(other);
      continue;
    }
    turn.changes_at = std::min(turn.changes_at, until);
    if (is_admitted) admission.add(*other);
    is_blocked = !is_admitted;
  }
  turn.is_ours = !is_blocked && admission.admits(waiter);
  return turn;
}

std::vector<const Entry*> waiters_to_wake(const Draft& draft) {
  std::vector<const Entry*> woken;
  Admission admission(draft);
  for (const Entry* waiter : draft.waiters()) {
    const bool is_admitted = admission.admits(*waiter);
    if (respected_until(draft, *waiter, is_admitted) <= draft.now()) continue;
    if (is_admitted || admission.other_slots(*waiter) != 0) woken.push_back(waiter);
    if (!is_admitted) break;
    admission.add(*waiter);
  }
  return woken;
}

}  // namespace klock::rules
