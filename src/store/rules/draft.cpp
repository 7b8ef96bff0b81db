// SPDX-License-Identifier: MIT
#include "store/rules/draft.hpp"

#include "store/rules/queue.hpp"
#include "store/rules/record_text.hpp"

#include <algorithm>
#include <tuple>

namespace klock::rules {
namespace {

// A damaged record may have any expiry, which must not overflow a Duration.
constexpr Time k_longest_lease = std::chrono::years(200);

}  // namespace

Caller::Caller(Claim its_claim) : claim(with_group(std::move(its_claim))), id(entry_id(claim.token)) {}

Entry entry_for(const Caller& caller, State state, Time now) {
  const Claim& claim = caller.claim;
  Entry entry;
  entry.id = caller.id;
  entry.state = state;
  entry.owner = claim.detached ? Owner::nobody : claim.for_script ? Owner::script : Owner::run;
  entry.lock = {claim.lock.name, claim.lock.key};
  entry.public_id = claim.token.id();
  entry.who = claim.who;
  entry.mode = claim.mode;
  entry.slots = claim.slots;
  entry.since = now;
  entry.ttl = as_time(claim.ttl);
  entry.expires = now + entry.ttl;
  return entry;
}

RunResult result_without_holder(const Entry& hold) {
  const bool is_run = hold.state == State::held && hold.owner == Owner::run && hold.who.has_result;
  return is_run ? RunResult::failed : RunResult::none;
}

Draft::Draft(const Record& record) : record_(record), header_(record.header) {
  // After the clock was set back, a dead waiter's turn would last until the clock has caught up.
  if (header_.freed > latest_now()) header_.freed = {};
  for (const Entry& entry : record.entries) {
    entries_.emplace(entry.id, entry).first->second.expires =
        std::clamp(entry.expires, Time(), now() + k_longest_lease);
    header_.fence = std::max(header_.fence, entry.fence);  // somebody may have deleted the header
  }
}

Instant Draft::deadline_for(Time expires) const {
  return lease_deadline(record_.sent, std::min(expires - now(), k_longest_lease));
}

const Entry* Draft::find(const std::string& id) const {
  const auto found = entries_.find(id);
  return found == entries_.end() ? nullptr : &found->second;
}

std::vector<const Entry*> Draft::select(bool (*wanted)(const Entry&)) const {
  std::vector<const Entry*> found;
  for (const auto& [id, entry] : entries_)
    if (wanted(entry)) found.push_back(&entry);
  std::stable_sort(found.begin(), found.end(), [](const Entry* a, const Entry* b) {
    return std::tie(a->ticket, a->fence) < std::tie(b->ticket, b->fence);
  });
  return found;
}

std::vector<const Entry*> Draft::holds() const {
  return select([](const Entry& entry) { return entry.occupies(); });
}

std::size_t Draft::count_holders() const {
  return select([](const Entry& entry) { return entry.occupies() || entry.state == State::joined; }).size();
}

std::vector<const Entry*> Draft::waiters() const {
  return select([](const Entry& entry) { return entry.state == State::waiting; });
}

std::vector<const Entry*> Draft::joined_to(const Entry& hold) const {
  auto joined = select([](const Entry& entry) { return entry.state == State::joined; });
  std::erase_if(joined, [&](const Entry* entry) { return entry->parent != hold.id; });
  return joined;
}

Time Draft::end_of(const Entry& hold) const {
  if (hold.state != State::left) return hold.expires;
  Time end = hold.expires;  // the time of the holder's release
  for (const Entry* run : joined_to(hold)) end = std::max(end, run->expires);
  return end;
}

Holder Draft::holder_of(const Entry& hold) const {
  Holder holder;
  holder.id = hold.public_id;
  holder.fingerprint = hold.id;
  holder.who = hold.who;
  holder.since_wall_ms = in_ms(hold.since).count();
  holder.held = in_ms(now() - hold.since);
  holder.expires_in = in_ms(end_of(hold) - now());
  holder.fence = hold.fence;
  holder.cooldown = hold.state == State::cooldown;
  holder.shares = hold.mode != Mode::exclusive;
  holder.in_slot = hold.mode == Mode::slots;
  if (hold.state == State::held && hold.owner != Owner::nobody) holder.ttl = in_ms(hold.ttl);
  return holder;
}

Header& Draft::edit_header() {
  has_new_header_ = true;
  return header_;
}

Entry& Draft::edit(const Entry& entry) {
  touched_.insert(entry.id);
  return entries_.at(entry.id);
}

Entry& Draft::put(Entry entry) {
  const std::string& id = *touched_.insert(entry.id).first;
  return entries_.insert_or_assign(id, std::move(entry)).first->second;
}

void Draft::erase(const Entry& entry) {
  entries_.erase(*touched_.insert(entry.id).first);
}

void Draft::extend(const Entry& entry, Time until) {
  // The expiry has to change even if the clock has stepped back. Otherwise a client that has seen the entry
  // expired before the step could still remove it.
  entries_.at(entry.id).expires = std::max(entry.expires + Time(1), until);
  extended_ = &entry;
}

void Draft::set_mark(StoredMark mark) {
  edit_header();
  change_.mark = std::move(mark);
}

Event& Draft::log(EventKind kind, const Entry& entry) {
  Event& event = change_.events.emplace_back();
  event.wall_us = now().count();
  event.kind = kind;
  event.lock = entry.lock;
  event.mode = entry.mode;
  event.slots = entry.slots;
  event.id = entry.public_id;
  event.fence = entry.fence;
  event.who = entry.who;
  event.group = entry.who.group;
  event.unrenewed = entry.owner == Owner::nobody;
  return event;
}

Event& Draft::log_end(EventKind kind, const Entry& hold, RunResult result) {
  Event& event = log(kind, hold);
  const Time end = kind == EventKind::expired ? end_of(hold) : now();
  event.wall_us = end.count();
  if (hold.state != State::cooldown) event.held = in_ms(end - hold.since);
  event.result = counted_result(result, kind);
  if (kind == EventKind::forced && hold.stop) {
    event.by = hold.stop->by;
    event.reason = hold.stop->reason;
  }
  return event;
}

void Draft::wake_holders(const Entry& hold) {
  if (hold.owner != Owner::nobody) change_.wake.push_back(hold.id);
  for (const Entry* run : joined_to(hold)) change_.wake.push_back(run->id);
}

void Draft::note_end_of_hold(Time when) {
  edit_header().freed = std::max(header_.freed, when);
  note_vacancy();
}

void Draft::remove_hold(const Entry& hold, Time when) {
  note_end_of_hold(when);
  if (hold.state != State::left || hold.owner != Owner::script || !hold.stop) return erase(hold);
  // The keeper may not have heard of the release by token. Without the entry, it would restore the hold or
  // log a loss.
  Entry& ended = edit(hold);
  ended.state = State::ended;
  ended.stop = StopRequest{{}, {}, true};
  ended.expires += ended.ttl;
}

void Draft::sweep() {
  for (const Entry* hold : holds()) {
    const Time end = end_of(*hold);
    if (end > now()) continue;
    if (hold->state != State::cooldown) log_end(EventKind::expired, *hold, result_without_holder(*hold));
    remove_hold(*hold, end);
  }
  // No waiter could show a sign of life while the store was down.
  const Time up_since = record_.up_since <= now() ? record_.up_since : Time();
  for (const Entry* entry : select([](const Entry& any) { return !any.occupies(); })) {
    const bool waits = entry->state == State::waiting;
    const Entry* const parent = find(entry->parent);
    const bool is_orphan = entry->state == State::joined && (parent == nullptr || !parent->occupies());
    const Time end = waits ? std::max(entry->expires, up_since) + k_silent_waiter_life : entry->expires;
    if (!is_orphan && end > now()) continue;
    if (waits) {
      Event& event = log(EventKind::gave_up, *entry);
      event.waited = in_ms(entry->expires - entry->since);
      event.reason = "the store has not heard from it in time";
    } else if (entry->state == State::joined && !is_orphan && parent->stop && !parent->stop->released) {
      Event& event = log(EventKind::stop_requested, *entry);
      event.id = parent->public_id;
      event.by = parent->stop->by;
      event.set_unstopped("a run that had joined it has not answered, and its work may still run");
    }
    erase(*entry);
  }
}

Memory Draft::memory_of(const Caller& caller) const {
  const Entry* const own = find(caller.id);
  if (own == nullptr) return {};
  Memory memory{*own, std::nullopt, caller.memory.other_holders};
  if (const Entry* parent = find(own->parent)) memory.parent = *parent;
  return memory;
}

Change Draft::finish(bool durable) {
  change_.durable = durable;
  if (has_vacancy_)
    for (const Entry* waiter : waiters_to_wake(*this)) change_.wake.push_back(waiter->id);
  if (touched_.empty() && !has_new_header_) {
    if (extended_ != nullptr) change_.extended = {extended_->id, extended_->version, extended_->expires};
    return std::move(change_);
  }
  if (extended_ != nullptr) touched_.insert(extended_->id);
  change_.header = header_;
  for (const Entry& before : record_.entries) {
    if (!touched_.contains(before.id)) continue;
    change_.replaced.push_back({before.id, before.version, before.expires});
    if (find(before.id) == nullptr) change_.erased.push_back(before.id);
  }
  for (const std::string& id : touched_)
    if (const Entry* entry = find(id)) change_.put.push_back(*entry);
  return std::move(change_);
}

Change sweep(const Record& record) {
  Draft draft(record);
  draft.sweep();
  return draft.finish(false);
}

}  // namespace klock::rules
