// SPDX-License-Identifier: MIT
// The rule for an attempt: take the lock, join an ancestor's hold, or stand in the queue.
#include "store/rules/queue.hpp"
#include "store/rules/record_text.hpp"

#include <algorithm>

namespace klock::rules {
namespace {

// A connected waiter looks this often, and its look is overdue after the same time again.
constexpr Time k_look = Milliseconds(750);
// A waiter that cannot be woken looks after this time, for itself and for each waiter ahead.
constexpr Time k_poll_step = Milliseconds(100);
// A waiter without a connection logs in for each look, which costs both sides far more.
constexpr Time k_sleep_step = Milliseconds(200);
constexpr Time k_longest_sleep = std::chrono::seconds(10);
constexpr Time k_slow_look = Milliseconds(200);
constexpr int k_slow_sleep_factor = 3;
constexpr Time k_login_time = std::chrono::seconds(2);
// Waiters look at an expired lease one after the other, so that the first finds the lock free.
constexpr Time k_expiry_step = Milliseconds(5);

class AttemptRule {
 public:
  AttemptRule(const Record& record, const Caller& caller)
      : record_(record), caller_(caller), claim_(caller.claim), draft_(record) {}

  Decision<Result<Attempt>> decide(bool enqueue) {
    draft_.sweep();
    Result<Attempt> reply = reply_to(enqueue);
    if (!reply) return {std::move(reply), {}, caller_.memory};
    const bool holds = std::holds_alternative<Lease>(*reply);
    Memory memory = draft_.memory_of(caller_);
    memory.fence = draft_.header().fence;
    memory.first_expiry = first_expiry().value_or(Time());
    if (!is_reclaimed_) memory.reclaim_end = reclaim_end_;
    if (holds) memory.other_holders = draft_.count_holders() - 1;
    Change change = draft_.finish(holds);
    change.new_fence = new_fence_;
    return {std::move(reply), std::move(change), std::move(memory)};
  }

 private:
  Result<Attempt> reply_to(bool enqueue) {
    const Entry* const own = draft_.find(caller_.id);
    if (own != nullptr && (own->state == State::held || own->state == State::joined)) {
      // The reply to an earlier attempt was lost. Writing again also proves that the hold is durable.
      draft_.extend(*own, draft_.now() + as_time(claim_.ttl));
      return lease_of(*own);
    }
    take_ticket(own);
    if (own != nullptr && own->occupies()) return busy({}, k_look);
    if (auto mark = mark_of(record_); mark && !claim_.once->replaces) {
      give_up(EventKind::skipped);
      return Completed{*std::move(mark)};
    }
    if (const Entry* hold = ancestors_hold()) return join(*hold);
    if (auto pause = pause_of(record_); pause && !claim_.ignores_pause) {
      give_up(EventKind::timed_out, k_paused_reason);
      return Busy{.pause = std::move(pause)};
    }
    if (claim_.passes_queue && !draft_.holds().empty() && Admission(draft_).admits(waiter_)) return take();
    if (const std::size_t theirs = Admission(draft_).other_slots(waiter_))
      return other_slots(theirs, claim_.slots);
    const Turn turn = turn_of(draft_, waiter_);
    if (!leaves_time_to_reclaim() && turn.is_ours) {
      for (const Entry* silent : turn.silent) draft_.edit(*silent).passed = true;
      return take();
    }
    const bool is_full =
        enqueue && queued_ == nullptr && claim_.max_waiters && turn.ahead >= *claim_.max_waiters;
    if (enqueue && !is_full) return stand_in_queue(turn);
    give_up(EventKind::timed_out);
    Busy reply = busy(turn, k_look);
    reply.full = is_full;
    return reply;
  }

  // A waiter whose entry has gone keeps its ticket, and so its place.
  void take_ticket(const Entry* own) {
    if (own != nullptr && own->state == State::waiting) queued_ = own;
    const std::optional<Entry>& remembered = caller_.memory.own;
    if (queued_ != nullptr || (remembered && remembered->state == State::waiting)) {
      waiter_ = queued_ != nullptr ? *queued_ : *remembered;
      // A damaged entry must not get us admitted in another mode than the one in which we would hold.
      waiter_.mode = claim_.mode;
      waiter_.slots = claim_.slots;
      return;
    }
    waiter_ = entry_for(caller_, State::waiting, draft_.now());
    const auto waiters = draft_.waiters();
    waiter_.ticket = std::max(draft_.now(), waiters.empty() ? Time() : waiters.back()->ticket + Time(1));
    // Claim::max_waiters counts those ahead, and so holds only if each newcomer goes to the end.
    if (!claim_.max_waiters) waiter_.ticket = caller_.ticket.value_or(waiter_.ticket);
  }

  // The earliest end of a lease in the record, even if it has passed.
  std::optional<Time> first_expiry() const {
    std::optional<Time> first;
    for (const Entry& entry : record_.entries)
      if (entry.state == State::held) first = std::min(first.value_or(entry.expires), entry.expires);
    return first;
  }

  // Whether the store has forgotten our last look, as when a backup is restored.
  bool has_lost_data() const {
    const std::optional<Entry>& remembered = caller_.memory.own;
    if (!remembered || remembered->state != State::waiting) return false;
    if (queued_ == nullptr) return remembered->expires + k_silent_waiter_life > draft_.latest_now();
    // A mere crash may undo a look too, but never a grant or a renewal.
    return draft_.header().fence < caller_.memory.fence ||
           (queued_->expires < remembered->expires &&
            first_expiry().value_or(Time::max()) < caller_.memory.first_expiry);
  }

  // After a loss of data, the hold that we waited for may be missing, or have an old lease. Its holder learns
  // that at its next renewal, and needs the lock to be still free then.
  bool leaves_time_to_reclaim() {
    if (!claim_.reclaim) return false;
    const Duration time = renewal_interval(claim_.ttl) + time_to_reconnect(claim_.ttl);
    reclaim_end_ = has_lost_data() ? record_.received + time : caller_.memory.reclaim_end;
    // One reader or slot holder that is back does not show that all are.
    is_reclaimed_ = std::ranges::any_of(draft_.holds(), [this](const Entry* hold) {
      return hold->mode == Mode::exclusive && draft_.deadline_for(draft_.end_of(*hold)) > reclaim_end_;
    });
    return record_.sent < reclaim_end_;
  }

  Milliseconds waited() const { return in_ms(draft_.now() - waiter_.since); }

  void give_up(EventKind kind, const char* reason = "") {
    if (claim_.is_item) return;
    Event& event = draft_.log(kind, waiter_);
    event.waited = waited();
    event.reason = reason;
    if (queued_ == nullptr) return;
    draft_.erase(*queued_);
    draft_.note_vacancy();
  }

  Lease lease_of(const Entry& own) const {
    Lease lease{record_.received, draft_.deadline_for(own.expires), own.fence};
    if (own.state != State::joined) return lease;
    const Entry& hold = *draft_.find(own.parent);
    lease.deadline = std::min(lease.deadline, draft_.deadline_for(draft_.end_of(hold)));
    lease.joined = true;
    lease.joined_id = hold.public_id;
    return lease;
  }

  Lease take() {
    Header& header = draft_.edit_header();
    const bool restarts = header.fence >= k_fence_limit;
    if (restarts) header = {.freed = header.freed};
    header.fence = std::max(header.fence + 1, static_cast<std::uint64_t>(draft_.now().count()));
    Entry& hold = draft_.put(entry_for(caller_, State::held, draft_.now()));
    hold.fence = new_fence_ = header.fence;
    // The lock has no room for another such hold, so a hold that is missing now has been one too many.
    if (claim_.mode != Mode::shared && !Admission(draft_).admits(hold)) header.restorable = header.fence;
    Event& event = draft_.log(EventKind::acquired, hold);
    event.waited = waited();
    event.ttl = in_ms(hold.ttl);
    if (claim_.is_item) event.scope = Event::Scope::statistics;
    Lease lease = lease_of(hold);
    lease.fence_restarted = restarts;
    return lease;
  }

  // After its holder has released it, a hold can be joined only from within a run that has joined it.
  const Entry* ancestors_hold() const {
    for (const Token& token : claim_.ancestors) {
      const Entry* const ancestor = draft_.find(entry_id(token));
      if (ancestor != nullptr && ancestor->state == State::held) return ancestor;
      if (ancestor != nullptr && ancestor->state == State::joined) return draft_.find(ancestor->parent);
    }
    return nullptr;
  }

  Result<Attempt> join(const Entry& hold) {
    if (claim_.downgrades && hold.mode == Mode::exclusive && hold.state == State::left && !hold.stop &&
        draft_.joined_to(hold).size() == 1) {
      draft_.edit(hold).mode = Mode::shared;
      return take();
    }
    if (hold.mode != Mode::exclusive) {
      // A reader gets a hold of its own. It passes the queue, whose waiters may be waiting for our ancestor.
      if (claim_.mode == Mode::shared) return take();
      if (claim_.mode != hold.mode) return asks_for_more(hold.mode, claim_.mode);
      if (claim_.slots != hold.slots) return other_slots(hold.slots, claim_.slots);
    }
    Entry& joined = draft_.put(entry_for(caller_, State::joined, draft_.now()));
    joined.parent = hold.id;
    joined.fence = hold.fence;
    return lease_of(joined);
  }

  // A late look costs only time, but a late renewal stops a job. So where holders have to log in too, a
  // waiter that finds the server slow sleeps longer.
  Time sleep_time(Time::rep ahead) const {
    const Time longest = std::min(ahead * k_sleep_step, k_longest_sleep);
    // The queues of a pool all advance whenever one of its items changes hands. A long wait shows that they
    // are slow.
    const Time usual = std::clamp((draft_.now() - waiter_.since) / 2,
                                  longest / static_cast<Time::rep>(claim_.queues), longest);
    const bool is_slow = record_.received - record_.sent > k_slow_look;
    return is_slow && draft_.holds().size() > caller_.kept_connections ? k_slow_sleep_factor * usual : usual;
  }

  Busy stand_in_queue(const Turn& turn) {
    const auto ahead = static_cast<Time::rep>(turn.ahead);
    const bool sleeps = turn.ahead >= k_awake_waiters;
    const Time pause = sleeps            ? sleep_time(ahead)
                       : caller_.listens ? k_look
                                         : std::min((ahead + 1) * k_poll_step, k_look);
    const Time overdue = draft_.now() + (sleeps ? pause + k_login_time : 2 * k_look);
    if (queued_ == nullptr || queued_->passed || queued_->asleep != sleeps) {
      waiter_.passed = false;
      waiter_.asleep = sleeps;
      waiter_.expires = overdue;
      draft_.put(waiter_);
      if (queued_ == nullptr) draft_.log(EventKind::waiting, waiter_);
    } else if (sleeps || queued_->expires < draft_.now() + pause + k_look) {
      draft_.extend(*queued_, overdue);
    }
    Busy reply = busy(turn, pause);
    if (sleeps) reply.retry_at = record_.sent + pause;
    return reply;
  }

  Busy busy(const Turn& turn, Time pause) const {
    Busy reply;
    reply.ahead = turn.ahead;
    reply.reclaim_end = reclaim_end_;
    reply.retry_at = record_.sent + pause;
    if (turn.changes_at < draft_.now() + pause) {
      const Time stagger = static_cast<Time::rep>(turn.ahead) * k_expiry_step;
      reply.retry_at = record_.received + (turn.changes_at - draft_.now()) + stagger;
    }
    for (const Entry* hold : draft_.holds()) {
      const bool runs = hold->state != State::cooldown;
      if (runs || !reply.holder) reply.holder = draft_.holder_of(*hold);
      if (runs) break;
    }
    reply.cooldown = reply.holder && reply.holder->cooldown;
    return reply;
  }

  const Record& record_;
  const Caller& caller_;
  const Claim& claim_;
  Draft draft_;
  Entry waiter_;  // the caller as a waiter, whether or not it is in the queue
  Instant reclaim_end_{};
  std::uint64_t new_fence_ = 0;
  bool is_reclaimed_ = false;
  const Entry* queued_ = nullptr;  // the caller's entry in the queue
};

}  // namespace

Decision<Result<Attempt>> attempt(const Record& record, const Caller& caller, bool enqueue) {
  return AttemptRule(record, caller).decide(enqueue);
}

}  // namespace klock::rules
