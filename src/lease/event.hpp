// SPDX-License-Identifier: MIT
// The events of the audit log, and the query with which the log is read page by page.
#pragma once

#include "lease/claim.hpp"
#include "lease/lock_state.hpp"

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// What can happen to a hold or a waiter. Each hold has one beginning (acquired) and one end (released,
// forced, lost, expired), each waiter one beginning (waiting) and one end (acquired, timed_out, gave_up,
// skipped).
enum class EventKind {
  waiting,         // the waiter has joined the queue
  acquired,        // the lock was taken, after waiting for Event::waited
  timed_out,       // the lock was busy at the time limit or with -n, its queue full, or its holder overdue
  gave_up,         // the waiter was interrupted, has failed or died, or has given the lock back unused
  skipped,         // the work of --once was done already
  renewed_late,    // the renewal was overdue: it came Event::late after the previous one
  reclaimed,       // the hold's record was missing and has been restored
  released,        // the holder, or somebody with its token, has ended the hold normally
  forced,          // somebody else (Event::by) has forced the release
  lost,            // the holder has noticed that it no longer has the lock
  expired,         // the lease had ended; noticed by the next client, or by a reader
  degraded,        // the store is unreachable: the run goes on with a local lock or none
  reconnected,     // the store is reachable again after an outage of Event::late
  stop_requested,  // a holder has not answered a stop request
  paused,          // `klock pause`
  resumed          // `klock resume`
};

// Whether the statistics count the event.
constexpr bool is_counted(EventKind kind) {
  return kind < EventKind::stop_requested;
}

// For example "renewed_late"; "" for an invalid value.
std::string_view event_name(EventKind kind);
std::optional<EventKind> parse_event_name(std::string_view name);

constexpr bool ends_hold(EventKind kind) {
  return kind == EventKind::released || kind == EventKind::forced || kind == EventKind::lost ||
         kind == EventKind::expired;
}

// The result that the statistics count: a success becomes a failure unless the hold ended with a normal
// release.
constexpr RunResult counted_result(RunResult told, EventKind end) {
  return told == RunResult::succeeded && end != EventKind::released ? RunResult::failed : told;
}

// One entry of the audit log. Like everything that other hosts wrote it is untrusted text.
struct Event {
  std::int64_t wall_us = 0;  // since 1970, by the store's clock
  EventKind kind = EventKind::acquired;
  LockName lock;
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;    // of Mode::slots; 0: unknown
  std::string id;           // see Token::id; the same in all events of one wait and its hold
  std::uint64_t fence = 0;  // 0: none, or unknown
  ProcessInfo who;          // the holder or waiter
  std::optional<Milliseconds> waited = {};
  std::optional<Milliseconds> held = {};
  // For renewed_late and reclaimed: the time since the last confirmed renewal. For reconnected: the length of
  // the outage.
  std::optional<Milliseconds> late = {};
  std::string by = {};  // who has forced the release or sent the stop request
  std::string reason = {};
  // For stop_requested: if the stop was incomplete, describes the work that may outlive the hold.
  std::string unstopped = {};
  // The members from here on are used only by the statistics and the records of jobs, and are not logged.
  std::string group = {};                // the group that the user chose (Claim::group)
  std::optional<Milliseconds> ttl = {};  // for `acquired`: the lease's length, if there is one
  bool unrenewed = false;                // the hold is detached: nobody renews it
  RunResult result = RunResult::none;
  bool found_done = false;  // see HoldEnd
  // If true, the statistics count only `result`, because the end of the hold is yet to come or has been
  // counted already.
  bool result_only = false;
  // Who gets the event. The start of a hold with Claim::is_item is counted at once, and logged later or
  // never.
  enum class Scope { all, statistics, log } scope = Scope::all;
  std::optional<JobRef> job = {};  // Claim::job, if the run itself reports the event
  bool job_only = false;  // a store without Capabilities::logs_events only adds the event to the job's record

  std::int64_t wall_ms() const { return wall_us / 1000; }
  // Sets `unstopped`, and the reason that klock-log(1) promises for it.
  void set_unstopped(const std::string& work);
  // Sets `unstopped` to its stored field. A stored event without the field tells it by its reason.
  void read_unstopped(const std::optional<std::string>& field);
};

// Identifies the hold of an event. The id alone is not enough, because a run has the same id for all its
// locks.
inline std::string hold_key(const Event& event) {
  return event.id + ' ' + event.lock.key;
}

// Selects the events from `since_wall_ms` on, or those after `position`, which comes from the previous page.
struct EventQuery {
  std::int64_t since_wall_ms = 0;
  std::string position = {};  // empty: from the start
  // Also look for holds that have ended with nobody there to log it, and give each an `expired` event. Such
  // an event may come again on later pages, and the holder may yet log an end of its own.
  bool find_expired = false;
  std::set<std::string> known_expired = {};  // holds, by hold_key(), that need not be checked again
};

struct EventPage {
  std::vector<Event> events;  // oldest first
  std::string position;       // for the next query
  bool may_be_cut = false;    // the page covers a log that is full, so earlier events may be missing

  void sort_by_time();
  // Adds `more` to the events, and keeps them sorted by time.
  void merge(const std::vector<Event>& more);
};

// An event for `claim` with this host's current time. The caller adds any further details.
Event event_of(EventKind kind, const Claim& claim);

}  // namespace klock
