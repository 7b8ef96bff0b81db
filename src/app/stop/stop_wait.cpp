// SPDX-License-Identifier: MIT
#include "app/stop/stop_wait.hpp"

#include "flock/file_name.hpp"
#include "holder/identity.hpp"
#include "output/escape.hpp"
#include "output/human_time.hpp"
#include "util/backoff.hpp"

#include <algorithm>
#include <map>

namespace klock {
namespace {

constexpr Duration k_first_stop_pause = Milliseconds(20);
constexpr Duration k_longest_stop_pause = Milliseconds(250);
// After this time the user is told what we are waiting for.
constexpr Duration k_silent_stop_wait = std::chrono::seconds(2);
constexpr char k_remove_hint[] = "remove its lock with --now: the command may then overlap with the next one";
constexpr Duration k_log_delay = std::chrono::seconds(1);
constexpr Duration k_incomplete_stop_time = std::chrono::seconds(1);

class StopWait {
 public:
  StopWait(const StopContext& stop, std::vector<Holder> asked, Instant seen_at)
      : stop_(stop), store_(*stop.context.store), settings_(stop.context.settings) {
    for (Holder& holder : asked) {
      if (holder.held) asked_wall_ms_ = std::min(asked_wall_ms_, holder.since_wall_ms + holder.held->count());
      holds_.push_back({std::move(holder), seen_at});
    }
  }

  Result<bool> run() {
    const Status waited = wait();
    if (waited) await_log();
    for (AskedHold& hold : holds_) {
      if (hold.is_over) {
        tell_end(hold);
      } else if (waited) {
        tell_timeout(hold);
      } else {
        stop_.tell(hold.holder, "cannot see whether the holder has stopped; the request to stop stands", {});
      }
    }
    KLOCK_CHECK(waited);
    return are_all_over();
  }

 private:
  struct AskedHold {
    Holder holder;    // the hold as the store last showed it
    Instant seen_at;  // when the poll that saw `holder` began
    bool is_over = false;
    bool may_have_expired = false;
    bool told_wait = false;
    bool is_logged = false;
    std::optional<Event> end = {};      // the last event since the stop request that has ended the hold
    std::optional<Event> warning = {};  // from log_incomplete_stop()
  };

  bool are_all_over() const {
    return std::all_of(holds_.begin(), holds_.end(), [](const AskedHold& hold) { return hold.is_over; });
  }

  Status wait() {
    const Instant limit = begun_ + settings_.wait.value.value_or(Duration());
    // Reading many holders is costly, so they first get as much time to end as it took to read and ask them.
    if (holds_.size() > 1)
      sleep_until(std::min(limit, begun_ + std::min(begun_ - holds_.front().seen_at, k_longest_stop_pause)),
                  {});
    for (Backoff pauses(k_first_stop_pause, k_longest_stop_pause); !are_all_over();) {
      const Instant sent = BootClock::now();
      const auto state = store_.inspect(stop_.lock, stop_.context.deadline(), {});
      const bool is_late = BootClock::now() >= limit;
      if (!state && (is_late || !is_transient(state.error().kind))) return Unexpected(state.error());
      if (state) update(*state, sent);
      if (is_late || are_all_over()) break;
      // Most stops are over at once, and must not have to log in to a full server again.
      const bool is_long = BootClock::now() - begun_ >= k_silent_stop_wait;
      const Instant earliest = is_long ? connection_.rest(stop_.context.deadline(), {}) : Instant();
      sleep_until(std::min(limit, std::max(earliest, BootClock::now() + pauses.next())), {});
    }
    return {};
  }

  void update(const LockState& state, Instant sent) {
    std::map<std::uint64_t, const Holder*> by_fence;
    std::map<std::string, const Holder*> by_id;
    for (const Holder& now : state.holders) {
      if (now.cooldown) continue;
      by_fence.emplace(now.fence, &now);
      by_id.emplace(now.id, &now);
    }
    // Holds are matched by fence, because a hold that is left to another user's run takes that run's id. A
    // grant has no fence yet, so it is matched by id.
    for (AskedHold& hold : holds_)
      if (!hold.is_over)
        update(hold, hold.holder.fence == 0 ? by_id[hold.holder.id] : by_fence[hold.holder.fence], sent);
  }

  // `found` is the hold as the store shows it now, or nullptr if the hold has ended.
  void update(AskedHold& hold, const Holder* found, Instant sent) {
    const Holder& asked = hold.holder;
    if (found == nullptr) {
      hold.is_over = true;
      hold.may_have_expired = asked.expires_in && BootClock::now() >= hold.seen_at + *asked.expires_in;
      return;
    }
    const std::string id = asked.id;
    hold.holder = *found;
    hold.holder.id = id;
    hold.seen_at = sent;
    tell_wait(hold);
  }

  void tell_wait(AskedHold& hold) {
    const Holder& holder = hold.holder;
    if (holder.unrenewed_for() && !hold.is_logged) {
      stop_.tell(holder, describe_unrenewed(holder),
                 "its lease ends in " + human_duration(*holder.expires_in) + ", or " + k_remove_hint);
      hold.told_wait = true;
      log_request(hold);
    }
    if (BootClock::now() - begun_ >= k_silent_stop_wait && !std::exchange(hold.told_wait, true))
      stop_.tell(holder, "asked to stop; waiting for its holder", {});
  }

  // Whether the hold was gone before the end of its lease, and the log does not show why.
  bool has_vanished(const AskedHold& hold) const {
    const Holder& holder = hold.holder;
    const bool logs_its_end = holder.expires_in && holder.fence != 0 && holder.who.pid > 0;
    return has_log_ && logs_its_end && hold.is_over && !hold.may_have_expired && !hold.end;
  }

  // On a Cluster and without scripts, a holder logs its release a moment after the release.
  void await_log() {
    const Instant limit = BootClock::now() + k_log_delay;
    const auto is_missing = [this](const AskedHold& hold) { return has_vanished(hold); };
    for (Backoff pauses(k_first_stop_pause, k_longest_stop_pause);;) {
      read_log();
      if (std::none_of(holds_.begin(), holds_.end(), is_missing) || BootClock::now() >= limit) return;
      sleep_until(BootClock::now() + pauses.next(), {});
    }
  }

  // Sets `end` and `warning` of the holds, if the log can be read.
  void read_log() {
    if (asked_wall_ms_ == INT64_MAX) return;
    const auto page = store_.history().events({asked_wall_ms_}, stop_.context.deadline(), {});
    has_log_ = page && !page->may_be_cut;
    if (!page) return;
    std::map<std::string, AskedHold*> by_id;
    for (AskedHold& hold : holds_) by_id.emplace(hold.holder.id, &hold);
    for (const Event& event : page->events) {
      if (event.lock.key != stop_.lock.key || !by_id.contains(event.id)) continue;
      AskedHold& hold = *by_id.at(event.id);
      if (ends_hold(event.kind)) hold.end = event;
      if (event.kind == EventKind::stop_requested && event.reason.starts_with(k_incomplete_stop))
        hold.warning = event;
    }
  }

  // Reports how a hold has ended. A holder stops its work before it releases, so after any other end the work
  // may still run. If the log cannot be read, a hold that was gone before the end of its lease counts
  // as released.
  void tell_end(AskedHold& hold) {
    const Holder& holder = hold.holder;
    const std::optional<Event>& end = hold.end;
    if (hold.warning)
      return stop_.tell(
          holder,
          "the hold has ended, but " + escape_text(hold.warning->reason.substr(k_incomplete_stop.size())),
          hold.warning->who.host.empty() ? "check the hosts to which the job has passed its token"
                                         : "check that process on " + escape_text(hold.warning->who.host));
    const bool is_released = end ? end->kind == EventKind::released || end->kind == EventKind::forced
                                 : !hold.may_have_expired && !has_vanished(hold);
    // The death of a script's shell proves nothing if its keeper has reported that it may have missed steps.
    const bool is_lost = end && end->kind == EventKind::lost;
    // Nor does it for a locked descriptor, as the steps of that script have no token.
    if (is_released ||
        (!is_lost && !flock_path(stop_.lock.name) && provably_dead(holder.who, stop_.lock.name, holder.id)))
      return stop_.tell(holder, "the hold has ended",
                        holder.who.pid > 0
                            ? ""
                            : "it named no process, so no work was stopped, except runs that had joined it");
    std::string what = "its lease ran out without an answer from its holder";
    if (is_lost) what = "its holder has lost the lock (" + escape_text(end->reason) + ")";
    if (has_vanished(hold)) what = "the hold is gone without a release in the log";
    stop_.tell(holder, what + ", and its work may still run", "check " + describe_process(holder.who));
    log_request(hold);
  }

  void tell_timeout(AskedHold& hold) {
    stop_.tell(hold.holder,
               "its holder has not let go in time, and its work may still run; the request to stop stands",
               std::string("wait longer with -w, or ") + k_remove_hint);
    if (settings_.wait.value != Duration::zero()) log_request(hold);
  }

  // Logs the stop request for a holder that does not answer; a holder that answers logs the request itself
  // when it ends. Best effort.
  void log_request(AskedHold& hold) {
    if (std::exchange(hold.is_logged, true)) return;
    Event event;
    event.wall_us = wall_us();
    event.kind = EventKind::stop_requested;
    event.lock = stop_.lock;
    event.id = hold.holder.id;
    event.who = hold.holder.who;
    event.by = stop_.request.by;
    event.reason = stop_.request.reason;
    static_cast<void>(store_.history().record(event, stop_.context.deadline(), {}));
  }

  const StopContext& stop_;
  LockStore& store_;
  const KeptConnection connection_{store_};
  const Settings& settings_;
  const Instant begun_ = BootClock::now();
  std::int64_t asked_wall_ms_ = INT64_MAX;  // when the holders were read, by the store's clock
  bool has_log_ = false;                    // the log since then could be read
  std::vector<AskedHold> holds_;
};

}  // namespace

Result<bool> await_stop(const StopContext& stop, std::vector<Holder> asked, Instant seen_at) {
  return StopWait(stop, std::move(asked), seen_at).run();
}

void log_incomplete_stop(LockStore& store, const Claim& claim, const Lease& lease, const StopRequest& request,
                         const std::string& warning) {
  Event event = event_of(EventKind::stop_requested, claim);
  if (!lease.joined_id.empty()) event.id = lease.joined_id;
  event.by = request.by;
  event.reason = std::string(k_incomplete_stop) + warning;
  static_cast<void>(store.history().record(event, BootClock::now() + k_incomplete_stop_time, {}));
}

}  // namespace klock
