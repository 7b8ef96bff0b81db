// SPDX-License-Identifier: MIT
#include "store/rules/missing_hold.hpp"

#include "store/rules/queue.hpp"

#include <algorithm>

namespace klock::rules {
namespace {

// A smaller difference between two clocks may be the delay of a message.
constexpr Time k_least_lag = std::chrono::seconds(1);

bool conflicts(const Entry& other, Mode mode) {
  return mode == Mode::exclusive || other.mode == Mode::exclusive;
}

bool may_restore(const Draft& draft, const Entry& hold) {
  const Header& header = draft.header();
  if (hold.fence < header.restorable) return false;
  // If the store has forgotten even our fence, all holds that it knows are older than ours.
  if (header.fence < hold.fence) return true;
  // Readers that have come since do no harm to a reader, but an older hold may have reclaimed our slot.
  return hold.mode == Mode::exclusive ? header.fence == hold.fence : Admission(draft).admits(hold);
}

// Fences come from the store's clock. So on a standby whose clock is behind, a newer hold may have the
// smaller fence. That clock shows itself by giving our lease more time than it has by our own clock.
bool may_have_newer_rival(const Draft& draft, const Caller& caller) {
  const Memory& memory = caller.memory;
  const Entry* const rival = rival_of(draft, caller);
  if (rival == nullptr || memory.deadline == Instant()) return false;
  const Time lag = as_time(draft.deadline_for(memory.own->expires) - memory.deadline);
  return lag > k_least_lag && rival->fence + static_cast<std::uint64_t>(lag.count()) > memory.own->fence;
}

const Entry& restore(Draft& draft, Entry hold) {
  // A conflicting hold is older than ours, so it had ended when ours began. A backup has brought it back.
  for (const Entry* stale : draft.holds()) {
    if (!conflicts(*stale, hold.mode)) continue;
    if (stale->state != State::cooldown)
      draft.log(EventKind::released, *stale).reason = "it had ended; the server forgot how";
    for (const Entry* run : draft.joined_to(*stale)) draft.erase(*run);
    draft.erase(*stale);
  }
  Header& header = draft.edit_header();
  header.fence = std::max(header.fence, hold.fence);
  if (hold.mode == Mode::exclusive) header.restorable = hold.fence;
  draft.log(EventKind::reclaimed, hold).ttl = in_ms(hold.ttl);
  return draft.put(std::move(hold));
}

bool restore_own(Draft& draft, Entry hold) {
  hold.expires = draft.now() + hold.ttl;
  const Entry* const stored = draft.find(hold.id);
  if (stored == nullptr || stored->state == State::waiting) {
    if (!may_restore(draft, hold)) return false;
    restore(draft, std::move(hold));
    return true;
  }
  // A joined run has restored the hold, and could not know that we still keep it.
  if (stored->state != State::left || stored->stop) return false;
  hold.expires = std::max(hold.expires, draft.end_of(*stored));
  draft.log(EventKind::reclaimed, hold).result_only = true;  // for the job's record
  draft.put(std::move(hold));
  return true;
}

bool restore_joined(Draft& draft, Entry run, Entry hold) {
  if (draft.find(run.id) != nullptr) return false;
  const Entry* stored = draft.find(hold.id);
  if (stored == nullptr && may_restore(draft, hold)) {
    hold.state = State::left;
    hold.expires = draft.now();
    stored = &restore(draft, std::move(hold));
  }
  if (stored == nullptr || (stored->state != State::held && stored->state != State::left)) return false;
  run.expires = draft.now() + run.ttl;
  draft.put(std::move(run));
  return true;
}

}  // namespace

MissingHold sweep_as_holder(Draft& draft, const Caller& caller, bool reclaims) {
  const Memory& memory = caller.memory;
  const bool is_holder = memory.own && memory.own->state == State::held;
  // If our entry is missing after the end of its lease, whoever swept it has logged the end.
  bool is_unlogged = is_holder && memory.own->expires > draft.latest_now();
  bool has_expired = false;
  if (const Entry* own = draft.find(caller.id)) {
    // If our entry was missing for a while, as during a restore, a later hold may have begun beside it.
    const bool is_overtaken = own->mode == Mode::exclusive && draft.header().restorable > own->fence;
    // A hold with another fence is one whose grant never reached us. The sweep logs its end.
    has_expired = is_holder && own->state == State::held && (own->expires <= draft.now() || is_overtaken) &&
                  own->fence == memory.own->fence;
    is_unlogged = has_expired;
    if (has_expired) {
      draft.note_end_of_hold(std::min(own->expires, draft.now()));
      draft.erase(*own);
    }
  }
  draft.sweep();
  const bool restored =
      reclaims && (is_holder ? !may_have_newer_rival(draft, caller) && restore_own(draft, *memory.own)
                             : memory.parent && restore_joined(draft, *memory.own, *memory.parent));
  return {restored, is_unlogged && !restored, has_expired};
}

void log_loss(Draft& draft, const Caller& caller, const std::string& reason) {
  const RunResult result = result_of(caller.claim, caller.started, false);
  draft.log_end(EventKind::lost, *caller.memory.own, result).reason = reason;
}

const Entry* rival_of(const Draft& draft, const Caller& caller) {
  for (const Entry* hold : draft.holds())
    if (hold->id != caller.id && conflicts(*hold, caller.claim.mode)) return hold;
  return nullptr;
}

}  // namespace klock::rules
