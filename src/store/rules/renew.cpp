// SPDX-License-Identifier: MIT
// The rule for a renewal: confirm the hold, extend its lease, and report a stop request.
#include "store/rules/missing_hold.hpp"

#include <algorithm>

namespace klock::rules {
namespace {

// Once a holder has learnt who ended its hold, the entry stays only for a reply that gets lost.
constexpr Time k_told_entry_life = std::chrono::seconds(2);

// Each renewal whose reply is lost may add a microsecond to the stored lease; see Draft::extend().
constexpr Time k_least_extension = Milliseconds(1);

// If the store's clock is set back, the stored lease looks longer, but only until the clock is corrected. So
// a holder counts on more than its ttl only if somebody has really extended the lease.
Instant latest_deadline(const Draft& draft, const Caller& caller, const Entry& own) {
  const Memory& memory = caller.memory;
  if (!memory.own || own.expires >= memory.own->expires + k_least_extension) return k_never;
  return std::max(memory.deadline, draft.deadline_for(draft.now() + as_time(caller.claim.ttl)));
}

void extend_lease(Draft& draft, const Caller& caller, const Entry& own) {
  const Time ttl = as_time(caller.claim.ttl);
  const Time since_last = ttl - (own.expires - draft.now());
  // A process relies on the end that its own last renewal gave. So only a lease without one may get shorter.
  if (own.owner == Owner::nobody && since_last < Time() && draft.joined_to(own).empty()) {
    draft.edit(own).expires = draft.now() + ttl;
    return;
  }
  draft.extend(own, draft.now() + ttl);
  if (caller.claim.by_token)
    draft.wake_holders(own);
  else if (own.state == State::held && since_last > ttl / 2)
    draft.log(EventKind::renewed_late, own).late = in_ms(since_last);
}

Renewed renewed(const Draft& draft, const Caller& caller, const Entry& own) {
  const bool is_joined = own.state == State::joined;
  const Entry& hold = is_joined ? *draft.find(own.parent) : own;
  Renewed reply{draft.deadline_for(std::min(own.expires, draft.end_of(hold))), hold.stop};
  // A release by token is meant for the holder alone. The runs that have joined the hold go on.
  if (is_joined && hold.stop && hold.stop->released) reply.stop.reset();
  reply.joined = is_joined && !caller.memory.own;
  return reply;
}

Renewal lost(Draft& draft, const Caller& caller, const Entry* own, bool is_unlogged) {
  const Entry* const rival = rival_of(draft, caller);
  if (is_unlogged)
    log_loss(draft, caller, rival != nullptr ? "somebody else holds it" : "nothing is held with its token");
  std::optional<StopRequest> removed = own != nullptr ? own->stop : std::nullopt;
  // A forced release that comes after the script's own is meant for the joined runs alone.
  if (removed && own->state == State::left) removed->released = true;
  if (rival != nullptr) return NotMine{draft.holder_of(*rival), removed};
  return Gone{removed};
}

}  // namespace

Decision<Renewal> renew(const Record& record, const Caller& caller, Hold::Extend extend) {
  Draft draft(record);
  const bool extends = extend == Hold::Extend::yes;
  MissingHold missing;
  if (extends)
    missing = sweep_as_holder(draft, caller, caller.claim.reclaim);
  else
    draft.sweep();
  const Entry* const own = draft.find(caller.id);
  Decision<Renewal> decision{Gone{}, {}, caller.memory};
  if (own == nullptr || (own->state != State::held && own->state != State::joined)) {
    decision.reply = lost(draft, caller, own, missing.is_unlogged);
    if (!extends) return decision;
    if (own != nullptr && own->state == State::ended && caller.memory.own)
      draft.edit(*own).expires = std::min(own->expires, draft.now() + k_told_entry_life);
    // With Claim::reclaim a later renewal may still restore the hold, but the loss is logged only once.
    if (decision.memory.own) decision.memory.own->expires = {};
    decision.change = draft.finish(false);
    return decision;
  }
  const Instant latest = latest_deadline(draft, caller, *own);
  if (extends) {
    extend_lease(draft, caller, *own);
    if (record.version == 0) draft.edit_header();  // puts back a header that somebody has deleted
    if (caller.memory.own) decision.memory = draft.memory_of(caller);
    decision.change = draft.finish(true);
  } else if (caller.claim.by_token) {
    // The expiry that we have read may come from a renewal that a failover would undo. Only a write of our
    // own proves that it lasts.
    decision.change.extended = {own->id, own->version, own->expires + Time(1)};
    decision.change.durable = true;
  }
  Renewed reply = renewed(draft, caller, *own);
  decision.memory.deadline = reply.deadline = std::min(reply.deadline, latest);
  reply.reclaimed = missing.restored;
  decision.reply = std::move(reply);
  return decision;
}

}  // namespace klock::rules
