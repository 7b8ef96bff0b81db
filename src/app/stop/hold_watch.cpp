// SPDX-License-Identifier: MIT
#include "app/stop/hold_watch.hpp"

#include "flock/file_name.hpp"
#include "holder/identity.hpp"
#include "output/escape.hpp"
#include "util/backoff.hpp"

#include <algorithm>
#include <map>
#include <utility>

namespace klock {
namespace {

constexpr Duration k_first_watch_pause = Milliseconds(20);
constexpr Duration k_longest_watch_pause = Milliseconds(250);
constexpr Duration k_log_delay = std::chrono::seconds(1);

}  // namespace

HoldWatch::HoldWatch(const Context& context, std::vector<LockState> states, Instant seen_at)
    : context_(context) {
  for (LockState& state : states) {
    for (Holder& holder : state.holders) {
      if (holder.held) seen_wall_ms_ = std::min(seen_wall_ms_, holder.since_wall_ms + holder.held->count());
      holds_.push_back({locks_.size(), std::move(holder), seen_at});
    }
    locks_.push_back(std::move(state.lock));
  }
}

bool HoldWatch::are_all_over() const {
  return std::ranges::all_of(holds_, &WatchedHold::is_over);
}

Status HoldWatch::wait(const std::function<void(const WatchedHold&)>& on_standing, Duration longest_outage) {
  const auto& patience = context_.settings.wait.value;
  const Instant limit = patience ? begun_ + *patience : k_never;
  // Reading many holders is costly, so they first get as much time to end as it took to read and ask them.
  if (holds_.size() > 1)
    sleep_until(std::min(limit, begun_ + std::min(begun_ - holds_.front().seen_at, k_longest_watch_pause)),
                {});
  std::optional<Instant> away_since;
  for (Backoff pauses(k_first_watch_pause, k_longest_watch_pause); !are_all_over();) {
    const Instant sent = BootClock::now();
    const Status polled = poll();
    const bool is_late = BootClock::now() >= limit;
    away_since = polled ? std::nullopt : std::optional(away_since.value_or(sent));
    if (!polled &&
        (is_late || !is_transient(polled.error().kind) || BootClock::now() - *away_since >= longest_outage))
      return Unexpected(polled.error());
    for (const WatchedHold& hold : holds_)
      if (polled && !hold.missed_at) on_standing(hold);
    if (is_late || are_all_over()) break;
    // Most stops are over at once, and must not have to log in to a full server again.
    const Instant earliest =
        waited() >= k_quick_hold_wait ? connection_.rest(context_.deadline(), {}) : Instant();
    sleep_until(std::min(limit, std::max(earliest, BootClock::now() + pauses.next())), {});
  }
  await_log();
  return {};
}

// Reads each lock that has a hold which is not over.
Status HoldWatch::poll() {
  for (auto first = holds_.begin(); first != holds_.end();) {
    const auto last = std::ranges::upper_bound(holds_, first->place, {}, &WatchedHold::place);
    const std::span<WatchedHold> holds(std::exchange(first, last), last);
    if (std::ranges::all_of(holds, &WatchedHold::is_over)) continue;
    const Instant sent = BootClock::now();
    KLOCK_TRY(state, context_.store->inspect(lock_of(holds.front()), context_.deadline(), {}));
    update(holds, state, sent);
    const auto is_missing = [](const WatchedHold& hold) { return hold.missed_at && !hold.is_over; };
    if (awaits_forgotten_ && std::ranges::any_of(holds, is_missing)) read_log();
    for (WatchedHold& hold : holds)
      if (is_missing(hold)) hold.is_over = !awaits_forgotten_ || !may_come_back(hold);
  }
  return {};
}

void HoldWatch::update(std::span<WatchedHold> holds, const LockState& state, Instant sent) {
  std::map<std::uint64_t, const Holder*> by_fence;
  std::map<std::string, const Holder*> by_id;
  for (const Holder& now : state.holders) {
    if (now.cooldown) continue;
    by_fence.emplace(now.fence, &now);
    by_id.emplace(now.id, &now);
  }
  for (WatchedHold& hold : holds) {
    if (hold.is_over) continue;
    Holder& holder = hold.holder;
    // Holds are matched by fence, because a hold that is left to another user's run takes that run's id. A
    // grant has no fence yet, so it is matched by id.
    if (const Holder* const found = holder.fence == 0 ? by_id[holder.id] : by_fence[holder.fence]) {
      const std::string id = holder.id;
      holder = *found;
      holder.id = id;
      hold.seen_at = sent;
      hold.missed_at.reset();
    } else if (!hold.missed_at) {
      hold.missed_at = BootClock::now();
      hold.may_have_expired = holder.expires_in && *hold.missed_at >= hold.seen_at + *holder.expires_in;
    }
  }
}

// If the log cannot be read, a missing hold counts as released, as it nearly always is.
bool HoldWatch::may_come_back(const WatchedHold& hold) const {
  const Holder& holder = hold.holder;
  const bool has_run_out = hold.may_have_expired && holder.unrenewed_for();
  return can_read_log_ && !hold.end && !has_run_out && !has_exited_here(holder.who) &&
         BootClock::now() <
             *hold.missed_at + (holder.ttl ? Duration(*holder.ttl) : context_.settings.ttl.value);
}

// Whether the hold was gone before the end of its lease, and the log does not show why.
bool HoldWatch::has_vanished(const WatchedHold& hold) const {
  const Holder& holder = hold.holder;
  const bool logs_its_end = holder.expires_in && holder.fence != 0 && holder.who.pid > 0;
  return has_log_ && logs_its_end && hold.is_over && !hold.may_have_expired && !hold.end;
}

// On a Cluster and without scripts, a holder logs its release a moment after the release.
void HoldWatch::await_log() {
  const Instant limit = BootClock::now() + k_log_delay;
  const auto is_missing = [this](const WatchedHold& hold) { return has_vanished(hold); };
  for (Backoff pauses(k_first_watch_pause, k_longest_watch_pause);;) {
    read_log();
    if (std::ranges::none_of(holds_, is_missing) || BootClock::now() >= limit) return;
    sleep_until(BootClock::now() + pauses.next(), {});
  }
}

// Sets `end` and `warning` of the holds, if the log can be read.
void HoldWatch::read_log() {
  if (seen_wall_ms_ == INT64_MAX) return;
  const auto page = context_.store->history().events({seen_wall_ms_}, context_.deadline(), {});
  can_read_log_ = page || is_transient(page.error().kind);
  has_log_ = page && !page->may_be_cut;
  if (!page) return;
  std::map<std::pair<std::string, std::string>, WatchedHold*> by_key_and_id;
  for (WatchedHold& hold : holds_) by_key_and_id.emplace(std::pair(lock_of(hold).key, hold.holder.id), &hold);
  for (const Event& event : page->events) {
    const auto found = by_key_and_id.find({event.lock.key, event.id});
    if (found == by_key_and_id.end()) continue;
    WatchedHold& hold = *found->second;
    if (ends_hold(event.kind)) hold.end = event;
    if (!event.unstopped.empty()) hold.warning = event;
  }
}

// A holder stops its work before it releases, so after any other end the work may still run. If the log
// cannot be read, a hold that was gone before the end of its lease counts as released.
std::optional<Warning> HoldWatch::doubt_about(const WatchedHold& hold) const {
  const Holder& holder = hold.holder;
  const std::optional<Event>& end = hold.end;
  const bool is_released = end ? end->kind == EventKind::released || end->kind == EventKind::forced
                               : !hold.may_have_expired && !has_vanished(hold);
  // The death of a script's shell proves nothing if its keeper has reported that it may have missed steps.
  const bool is_lost = end && end->kind == EventKind::lost;
  // Nor does it for a locked descriptor, as the steps of that script have no token.
  if (is_released || (!is_lost && !flock_path(lock_of(hold).name) && provably_dead(holder.who, holder.id)))
    return std::nullopt;
  std::string what = "its lease ran out without an answer from its holder";
  if (is_lost) what = "its holder has lost the lock (" + escape_text(end->reason) + ")";
  if (has_vanished(hold)) what = "the hold is gone without a release in the log";
  return Warning{what + ", and its work may still run", "check " + describe_process(holder.who)};
}

}  // namespace klock
