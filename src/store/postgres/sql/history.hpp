// SPDX-License-Identifier: MIT
// The log and the statistics of one prefix. See rules/summary.hpp for how the events are counted.
#pragma once

#include "store/postgres/sql/database.hpp"
#include "store/rules/summary.hpp"

#include <span>

namespace klock::postgres {

inline constexpr std::size_t k_events_kept = 10'000;

// An INSERT ... SELECT, to whose FROM the caller may add. `text` is the expression to store for the JSON in
// `data`. The column `place` numbers the events from 1.
std::string insert_events(Values& values, const std::string& prefix, std::span<const Event> events,
                          const std::string& text = "data");

// Logs the event at the server's time.
Status record_event(Database& database, const std::string& prefix, Event event, Limits limits);

// Does not look for expired holds.
Result<EventPage> read_events(Database& database, const std::string& prefix, const EventQuery& query,
                              Limits limits);

struct Counted {
  rules::Summary summary;           // with the uncounted events added
  std::int64_t version = 0;         // of the stored summary; 0: there is none
  std::vector<std::string> events;  // the ids of those events
  Time now{};
};
// Adds at most `most` uncounted events to the stored summary, and writes nothing.
Result<Counted> read_statistics(Database& database, const std::string& prefix, std::size_t most,
                                Limits limits);

// Stores the summary, unless another client was faster, and cuts the log down to k_events_kept. Returns
// whether it has.
Result<bool> store_statistics(Database& database, const std::string& prefix, const Counted& counted,
                              Limits limits);

}  // namespace klock::postgres
