// SPDX-License-Identifier: MIT
// `klock log`: prints the logged events of locks, as text, JSON or a timeline, and can follow the log.
#include "app/context.hpp"
#include "app/jobs/job_owner.hpp"
#include "app/lookup/flock_state.hpp"
#include "commands/commands.hpp"
#include "lease/name.hpp"
#include "output/log/event_text.hpp"
#include "output/log/timeline.hpp"
#include "output/stdout.hpp"
#include "output/watch/screen.hpp"
#include "util/exit_status.hpp"
#include "util/interrupt.hpp"
#include "util/text/wall_time.hpp"

#include <unistd.h>

#include <algorithm>
#include <set>

namespace klock {
namespace {

constexpr Duration k_follow_pause = std::chrono::milliseconds(500);  // between polls, with --follow
constexpr std::size_t k_most_ends = 100'000;                         // how many ended holds are remembered

class Log {
 public:
  Log(const LogRequest& request, const Context& context) : request_(request), context_(context) {}

  Status show() {
    std::optional<KeptConnection> connection;
    if (request_.follow) connection.emplace(*context_.store);
    std::int64_t now = wall_ms();
    query_.since_wall_ms = request_.since_ms;
    query_.find_expired = true;
    KLOCK_TRY(events, next());
    // A busy store's log is always full, so a script that gets events is not told each time.
    if (is_full_ && request_.since_ms == 0 && (events.empty() || isatty(STDERR_FILENO) == 1))
      context_.tell({}, "the log is full, and may have dropped older events",
                    "--audit-file keeps all events");
    if (events.empty() && !request_.json)
      tell_nothing_found(context_, request_.pattern, "no events found" + period());
    if (request_.timeline)
      return write_stdout(
          timeline_text(events, query_.since_wall_ms, std::min(now, request_.until_ms), screen_size().width));
    KLOCK_CHECK(print(events));
    while (request_.follow && (now <= request_.until_ms || away_)) {
      const Instant earliest = connection->rest(context_.deadline(), {});
      sleep_until(std::max(earliest, BootClock::now() + k_follow_pause), {});
      now = wall_ms();
      KLOCK_CHECK(follow());
    }
    return {};
  }

 private:
  Result<std::vector<Event>> next() {
    KLOCK_TRY(page, context_.store->history().events(query_, context_.deadline(), {}));
    if (page.may_be_cut && read_until_ms_ > 0)
      context_.tell({}, "the log is full, and may have dropped events since " + local_time(read_until_ms_),
                    "--audit-file keeps all events");
    is_full_ = page.may_be_cut;
    read_until_ms_ = wall_ms();
    query_.position = page.position;
    std::vector<Event> wanted;
    for (Event& event : page.events)
      if (is_new_event(event) && is_wanted(event)) wanted.push_back(std::move(event));
    return wanted;
  }

  // Returns false for the expiry of a hold whose end we have seen, and for any end of a hold whose expiry we
  // have seen. An expiry may be found again (EventQuery::find_expired), or be found by a server that has
  // missed the real end. And the holder may log its loss after we have shown the expiry.
  bool is_new_event(const Event& event) {
    if (ended_.size() > k_most_ends) ended_.clear();
    const std::string hold = hold_key(event);
    if (event.kind == EventKind::acquired || event.kind == EventKind::reclaimed) {
      ended_.erase(hold);
      query_.known_expired.erase(hold);
    }
    if (!ends_hold(event.kind)) return true;
    const bool is_first = ended_.insert(hold).second;
    if (event.kind != EventKind::expired) return !query_.known_expired.contains(hold);
    if (query_.known_expired.size() > k_most_ends) query_.known_expired.clear();
    return query_.known_expired.insert(hold).second && is_first;
  }

  // Prints the new events. A temporary error does not end --follow, as the store may come back.
  Status follow() {
    auto more = next();
    if (!more && is_transient(more.error().kind)) {
      if (!std::exchange(away_, true)) context_.tell({}, more.error().what, "trying again");
      return {};
    }
    if (!more) return Unexpected(std::move(more).error());
    if (std::exchange(away_, false)) context_.tell({}, "the store answers again");
    return print(*more);
  }

  bool is_wanted(const Event& event) const {
    if (event.wall_ms() < request_.since_ms || event.wall_ms() > request_.until_ms) return false;
    if (request_.key) return event.lock.key == *request_.key;
    if (of_file_ && event.lock.key == of_file_->key) return true;
    if (of_files_ && matches(event.lock.name, *of_files_)) return true;
    const auto listed = plain_name(context_.settings.prefix.value, event.lock.key);
    return matches(event.lock.name, request_.pattern) || (listed && matches(*listed, request_.pattern));
  }

  // Spells out the period for the message, because a time such as "12:00" may have meant yesterday.
  std::string period() const {
    return (request_.since_ms > 0 ? " since " + local_time(request_.since_ms) : "") +
           (request_.until_ms < wall_ms() ? " until " + local_time(request_.until_ms) : "");
  }

  Status print(const std::vector<Event>& events) const {
    std::string text;
    for (const Event& event : events) text += request_.json ? event_json_line(event) : event_text(event);
    return text.empty() ? Status{} : write_stdout(text);
  }

  const LogRequest& request_;
  const Context& context_;
  const std::optional<LockName> of_file_ = file_lock_for(context_.settings.prefix.value, request_.pattern);
  const std::optional<std::string> of_files_ = file_pattern_for(request_.pattern);
  EventQuery query_;
  // When we last read the log; before the first read, the time of --since, or 0 without --since. If the log
  // is full, next() warns that events after this time may be missing, unless this time is 0.
  std::int64_t read_until_ms_ = request_.since_ms;
  std::set<std::string> ended_;  // the hold_key() of each hold whose end we have seen
  bool is_full_ = false;
  bool away_ = false;
};

}  // namespace

int log(const LogRequest& request) {
  const auto context = open_context(request.flags, "log");
  if (!context) return report_failure(request.flags, {}, context.error());
  allow_stale_reads(*context, {});
  tell_of_other_owner(*context, request.pattern, "a separate log");
  if (const auto shown = Log(request, *context).show(); !shown) return context->fail({}, shown.error());
  return k_exit_ok;
}

}  // namespace klock
