// SPDX-License-Identifier: MIT
#include "app/stop/stop_wait.hpp"

#include "output/escape.hpp"
#include "output/human_time.hpp"

#include <set>

namespace klock {
namespace {

constexpr char k_remove_hint[] = "remove its lock with --now: the command may then overlap with the next one";
constexpr Duration k_incomplete_stop_time = std::chrono::seconds(1);

class StopWait {
 public:
  StopWait(const StopContext& stop, std::vector<LockState> asked, Instant seen_at)
      : stop_(stop), watch_(stop.context, std::move(asked), seen_at) {}

  Result<bool> run() {
    const Status waited = watch_.wait([this](const WatchedHold& hold) { tell_wait(hold); });
    for (const WatchedHold& hold : watch_.holds()) {
      if (hold.is_over) {
        tell_end(hold);
      } else if (waited) {
        tell_timeout(hold);
      } else {
        stop_.tell(hold, "cannot see whether the holder has stopped; the request to stop stands", {});
      }
    }
    KLOCK_CHECK(waited);
    return watch_.are_all_over();
  }

 private:
  void tell_wait(const WatchedHold& hold) {
    const Holder& holder = hold.holder;
    if (holder.unrenewed_for() && !logged_.contains(&hold)) {
      stop_.tell(hold, describe_unrenewed(holder),
                 "its lease ends in " + human_duration(*holder.expires_in) + ", or " + k_remove_hint);
      told_.insert(&hold);
      log_request(hold);
    }
    if (watch_.waited() >= k_quick_hold_wait && told_.insert(&hold).second)
      stop_.tell(hold, "asked to stop; waiting for its holder", {});
  }

  void tell_end(const WatchedHold& hold) {
    const Holder& holder = hold.holder;
    if (hold.warning)
      return stop_.tell(hold, "the hold has ended, but " + escape_text(hold.warning->unstopped),
                        hold.warning->who.host.empty()
                            ? "check the hosts to which the job has passed its token"
                            : "check that process on " + escape_text(hold.warning->who.host));
    const auto doubt = watch_.doubt_about(hold);
    if (!doubt)
      return stop_.tell(hold, "the hold has ended",
                        holder.who.pid > 0
                            ? ""
                            : "it named no process, so no work was stopped, except runs that had joined it");
    stop_.tell(hold, doubt->what, doubt->hint);
    log_request(hold);
  }

  void tell_timeout(const WatchedHold& hold) {
    stop_.tell(hold,
               "its holder has not let go in time, and its work may still run; the request to stop stands",
               std::string("wait longer with -w, or ") + k_remove_hint);
    if (stop_.context.settings.wait.value != Duration::zero()) log_request(hold);
  }

  // Logs the stop request for a holder that does not answer; a holder that answers logs the request itself
  // when it ends. Best effort.
  void log_request(const WatchedHold& hold) {
    if (!logged_.insert(&hold).second) return;
    Event event;
    event.wall_us = wall_us();
    event.kind = EventKind::stop_requested;
    event.lock = watch_.lock_of(hold);
    event.id = hold.holder.id;
    event.who = hold.holder.who;
    event.by = stop_.request.by;
    event.reason = stop_.request.reason;
    static_cast<void>(stop_.context.store->history().record(event, stop_.context.deadline(), {}));
  }

  const StopContext& stop_;
  HoldWatch watch_;
  // The holds of whose wait the user has been told, and those whose request is in the log.
  std::set<const WatchedHold*> told_, logged_;
};

}  // namespace

Result<bool> await_stop(const StopContext& stop, std::vector<LockState> asked, Instant seen_at) {
  return StopWait(stop, std::move(asked), seen_at).run();
}

void log_incomplete_stop(LockStore& store, const Claim& claim, const Lease& lease, const StopRequest& request,
                         const std::string& warning) {
  Event event = event_of(EventKind::stop_requested, claim);
  if (!lease.joined_id.empty()) event.id = lease.joined_id;
  event.by = request.by;
  event.set_unstopped(warning);
  static_cast<void>(store.history().record(event, BootClock::now() + k_incomplete_stop_time, {}));
}

}  // namespace klock
