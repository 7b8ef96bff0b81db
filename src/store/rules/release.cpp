// SPDX-License-Identifier: MIT
// The rules that end a hold or a wait: the release by the holder or by its token, and the forced release.
#include "store/rules/missing_hold.hpp"

#include <algorithm>

namespace klock::rules {
namespace {

// Ends a hold that its process does not know to have ended. The entry stays, to tell that process why.
void end_for_others(Draft& draft, const Entry& hold) {
  draft.wake_holders(hold);
  for (const Entry* run : draft.joined_to(hold)) {
    Entry& told = draft.edit(*run);
    told.state = State::ended;
    told.stop = hold.stop;
  }
  Header& header = draft.edit_header();
  header.restorable = std::max(header.restorable, hold.fence + 1);
  if (hold.state != State::held || hold.owner == Owner::nobody) return draft.remove_hold(hold, draft.now());
  draft.note_end_of_hold(draft.now());
  draft.edit(hold).state = State::ended;
}

// From now on the hold lasts only as long as a run that has joined it.
void leave_to_joined(Draft& draft, const Entry& hold) {
  Entry& left = draft.edit(hold);
  left.state = State::left;
  left.ttl = left.expires - draft.now();
  left.expires = draft.now();
}

StoredMark mark_for(const Claim& claim, const MarkNote& note, Time now) {
  return {claim.once->key, claim.who, now, now + as_time(claim.once->keep), claim.once->is_fixed, note};
}

class ReleaseRule {
 public:
  ReleaseRule(const Record& record, const Caller& caller, const HoldEnd& end)
      : caller_(caller), claim_(caller.claim), end_(end), draft_(record) {}

  Decision<Release> decide(bool in_doubt) {
    // A hold that the store has forgotten is restored first, so that it ends with its mark and cooldown.
    const bool reclaims = claim_.reclaim && !in_doubt && end_.kind != EventKind::lost;
    const MissingHold missing = sweep_as_holder(draft_, caller_, reclaims);
    reply_.result.reclaimed = missing.restored;
    if (missing.is_unlogged && (missing.has_expired || !in_doubt)) log_loss(draft_, caller_, end_.reason);
    // The new version defeats a change that is still on its way.
    if (in_doubt) draft_.edit_header();
    const Entry* const own = draft_.find(caller_.id);
    const State state = own != nullptr ? own->state : State::ended;
    if (state == State::held) {
      release_hold(*own);
    } else if (state == State::joined && !claim_.by_token) {
      release_joined(*own);
    } else {
      release_nothing(own);
    }
    // A waiter that takes the lock makes our release durable too, so it need not wait for the disk twice. If
    // a crash comes first, the hold only lasts until the end of its lease. A cooldown or a joined run
    // may need longer than that.
    Change change = draft_.finish(state != State::waiting);
    const bool is_erased = state == State::held && draft_.find(caller_.id) == nullptr;
    if (is_erased && !claim_.by_token && !change.wake.empty() && !change.mark) change.durable = false;
    return {std::move(reply_), std::move(change)};
  }

 private:
  void mark() {
    if (!end_.write_mark || !claim_.once) return;
    draft_.set_mark(mark_for(claim_, end_.note, draft_.now()));
  }

  EventKind kind_of_end(const Entry& hold) const {
    if (end_.kind == EventKind::lost) return EventKind::lost;
    return hold.stop && !hold.stop->released ? EventKind::forced : EventKind::released;
  }

  void release_hold(const Entry& stored) {
    Entry& hold = draft_.edit(stored);
    reply_.result.stop = hold.stop;
    const EventKind kind = kind_of_end(hold);
    // A hold that was asked to stop has no cooldown.
    if (caller_.started && !hold.stop) hold.min_hold = as_time(claim_.min_hold);
    if (claim_.by_token && (hold.owner != Owner::run || !hold.stop)) hold.stop = StopRequest{{}, {}, true};
    if (claim_.by_token && hold.owner == Owner::run) {
      reply_.asked = true;
      return draft_.wake_holders(hold);
    }
    mark();
    const RunResult result = result_of(claim_, caller_.started, end_.succeeded);
    if (draft_.joined_to(hold).empty()) return end_hold(hold, kind, result, end_.reason);
    if (result != RunResult::none || claim_.job) {
      Event& event = draft_.log_end(kind, hold, result);
      event.result_only = true;
      event.found_done = end_.found_done;
      event.reason = end_.reason;
    }
    if (claim_.by_token) draft_.wake_holders(hold);
    // The joined runs still have to see a forced stop.
    if (kind == EventKind::forced) hold.stop = reply_.result.stop;
    leave_to_joined(draft_, hold);
  }

  void release_joined(const Entry& run) {
    const Entry& hold = *draft_.find(run.parent);
    if (hold.stop && !hold.stop->released) reply_.result.stop = hold.stop;
    draft_.erase(run);
    mark();
    if (hold.state == State::left && draft_.joined_to(hold).empty())
      end_hold(draft_.edit(hold), kind_of_end(hold), RunResult::none,
               "the last run that had joined it ended");
  }

  void end_hold(Entry& hold, EventKind kind, RunResult result, const std::string& reason) {
    Entry logged = hold;
    if (kind == EventKind::forced) logged.stop = reply_.result.stop;
    const bool is_quiet = end_.is_quiet && kind == EventKind::released;
    if (claim_.is_item && !is_quiet) {
      Event& start = draft_.log(EventKind::acquired, hold);
      start.wall_us = hold.since.count();
      start.waited = Milliseconds();
      start.scope = Event::Scope::log;
    }
    Event& event = draft_.log_end(kind, logged, result);
    if (is_quiet) event.scope = Event::Scope::statistics;
    if (event.reason.empty()) event.reason = reason;
    event.found_done = end_.found_done;
    if (claim_.by_token) return end_for_others(draft_, hold);
    if (kind != EventKind::forced && hold.min_hold > Time() && hold.since + hold.min_hold > draft_.now()) {
      hold.state = State::cooldown;
      hold.expires = hold.since + hold.min_hold;
      return;
    }
    draft_.remove_hold(hold, draft_.now());
  }

  void release_nothing(const Entry* own) {
    const bool was_released = own != nullptr && (own->state == State::left || own->state == State::cooldown);
    if (was_released && !claim_.by_token && !own->stop) return;
    reply_.result.status = rival_of(draft_, caller_) != nullptr ? Released::not_mine : Released::gone;
    if (own == nullptr) return;
    reply_.result.stop = own->stop;
    if (own->state != State::waiting) return;
    Event& event = draft_.log(end_.kind == EventKind::timed_out ? end_.kind : EventKind::gave_up, *own);
    event.waited = in_ms(draft_.now() - own->since);
    event.reason = end_.reason;
    draft_.erase(*own);
    draft_.note_vacancy();
  }

  const Caller& caller_;
  const Claim& claim_;
  const HoldEnd& end_;
  Draft draft_;
  Release reply_;
};

Eviction evict_hold(Draft& draft, const EvictionRequest& request, const Holder& shown) {
  const bool asks = request.how == EvictionRequest::How::ask;
  const Entry* const stored = draft.find(shown.fingerprint);
  // A repeated request finds its own work.
  if (stored != nullptr && stored->state == State::ended && stored->stop && !stored->stop->released)
    return Eviction::done;
  if (stored == nullptr || !stored->occupies())
    return draft.holds().empty() ? Eviction::gone : Eviction::changed;
  if (asks && stored->state == State::cooldown) return Eviction::gone;
  Entry& hold = draft.edit(*stored);
  hold.stop = request.stop;
  if (asks && (hold.owner != Owner::nobody || !draft.joined_to(hold).empty())) {
    draft.wake_holders(hold);
    if (hold.owner == Owner::nobody) leave_to_joined(draft, hold);
  } else {
    draft.log_end(EventKind::forced, hold, result_without_holder(hold));
    end_for_others(draft, hold);
  }
  return Eviction::done;
}

}  // namespace

Decision<Release> release(const Record& record, const Caller& caller, const HoldEnd& end, bool in_doubt) {
  return ReleaseRule(record, caller, end).decide(in_doubt);
}

// A mark that exists is written again, because only a write proves that it survives a failover.
Change add_mark(const Record& record, const Claim& claim, const MarkNote& note) {
  Draft draft(record);
  draft.sweep();
  draft.set_mark(mark_of(record) ? *record.mark : mark_for(claim, note, record.now));
  return draft.finish(true);
}

Decision<std::vector<Eviction>> evict(const Record& record, const EvictionRequest& request,
                                      std::span<const Holder> holders) {
  Draft draft(record);
  draft.sweep();
  std::vector<Eviction> outcomes;
  for (const Holder& shown : holders) outcomes.push_back(evict_hold(draft, request, shown));
  return {std::move(outcomes), draft.finish(true)};
}

}  // namespace klock::rules
