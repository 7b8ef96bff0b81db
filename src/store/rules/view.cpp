// SPDX-License-Identifier: MIT
// What a record shows to those who only look at it.
#include "store/rules/draft.hpp"

#include <set>

namespace klock::rules {
namespace {

std::optional<Mark> unless_expired(const std::optional<StoredMark>& stored, Time now) {
  if (!stored || stored->expires <= now) return std::nullopt;
  return Mark{stored->key,
              stored->who,
              in_ms(stored->since).count(),
              in_ms(stored->expires - now),
              in_ms(stored->expires).count(),
              stored->is_fixed,
              stored->note};
}

}  // namespace

LockState state_of(const Record& record, const LockName& lock) {
  Draft draft(record);
  draft.sweep();
  std::set<std::string> joined_elsewhere;
  for (const Entry& run : record.entries)
    if (const Entry* hold = draft.find(run.parent);
        hold != nullptr && draft.find(run.id) != nullptr && run.who.origin != hold->who.origin)
      joined_elsewhere.insert(hold->id);
  LockState state;
  state.lock = lock;
  state.pause = pause_of(record);
  for (const Entry* hold : draft.holds()) {
    Holder& holder = state.holders.emplace_back(draft.holder_of(*hold));
    holder.stop = hold->stop;
    holder.may_run_elsewhere = joined_elsewhere.contains(hold->id);
    if (state.occupancy != Occupancy::held)
      state.occupancy = hold->state == State::cooldown ? Occupancy::cooldown : Occupancy::held;
    if (state.mode != Mode::slots) {
      state.mode = hold->mode;
      state.slots = hold->slots;
    }
  }
  for (const Entry* waiter : draft.waiters())
    if (waiter->expires > record.now)
      state.waiters.push_back({waiter->who, waiter->mode, in_ms(record.now - waiter->since)});
  return state;
}

std::optional<Mark> mark_of(const Record& record) {
  return unless_expired(record.mark, record.now);
}

std::optional<Pause> pause_of(const Record& record) {
  return unless_expired(record.pause, record.now);
}

}  // namespace klock::rules
