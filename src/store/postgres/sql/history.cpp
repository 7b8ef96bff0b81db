// SPDX-License-Identifier: MIT
#include "store/postgres/sql/history.hpp"

#include "lease/event_json.hpp"
#include "store/postgres/sql/schema.hpp"
#include "util/text/split.hpp"

#include <algorithm>
#include <set>

namespace klock::postgres {
namespace {

// Transactions commit in another order than they draw their ids. So a position is the greatest id that was
// seen, followed by the ids that were missing among this many before it.
constexpr std::int64_t k_ids_in_doubt = 200;

std::string position_after(const std::vector<std::string>& before, const Rows& rows) {
  std::set<std::int64_t> missing;
  for (const std::string& id : before) missing.insert(leading_number<std::int64_t>(id));
  const std::int64_t was_last = missing.extract(*missing.rbegin()).value();
  const std::int64_t last = std::max(was_last, rows.empty() ? 0 : number_at(rows.back(), 0));
  for (std::int64_t id = std::max(was_last, last - k_ids_in_doubt) + 1; id < last; ++id) missing.insert(id);
  for (const Row& row : rows) missing.erase(number_at(row, 0));
  std::string position = std::to_string(last);
  for (const std::int64_t id : missing)
    if (id > last - k_ids_in_doubt) position += ' ' + std::to_string(id);
  return position;
}

}  // namespace

// An event that is only for the statistics has no time, which keeps it out of the log.
std::string insert_events(Values& values, const std::string& prefix, std::span<const Event> events,
                          const std::string& text) {
  std::vector<std::string> times;
  std::vector<std::string> texts;
  std::vector<std::string> countings;
  for (const Event& event : events) {
    times.push_back(
        event.result_only || event.scope == Event::Scope::statistics ? "-" : std::to_string(event.wall_us));
    texts.push_back(event_json(event));
    countings.push_back(event.scope == Event::Scope::log ? "-" : rules::counting_text(event));
  }
  return "INSERT INTO klock.events (prefix, at_us, data, uncounted) SELECT " + values(stored_key(prefix)) +
         ", nullif(at_us, '-')::bigint, " + text + ", nullif(uncounted, '-') FROM unnest(" +
         values.array(times) + ", " + values.array(texts) + ", " + values.array(countings) +
         ") WITH ORDINALITY AS new (at_us, data, uncounted, place)";
}

Status record_event(Database& database, const std::string& prefix, Event event, Limits limits) {
  KLOCK_TRY(snapshot, database.read({"SELECT"}, limits));
  event.wall_us = snapshot.now.count();
  Values values;
  KLOCK_CHECK(database.write(values.in(insert_events(values, prefix, {&event, 1})), Commit::lazy, limits));
  return {};
}

Result<EventPage> read_events(Database& database, const std::string& prefix, const EventQuery& query,
                              Limits limits) {
  const std::vector<std::string> position = split_at(query.position.empty() ? "0" : query.position, ' ');
  const std::int64_t since_us = query.position.empty() ? query.since_wall_ms * 1000 : 0;
  // The ids of other prefixes are read too, or they would count as missing.
  Values values;
  const std::string sql = "SELECT id, CASE WHEN prefix = " + values(stored_key(prefix)) +
                          " AND at_us >= " + values(since_us) +
                          " THEN data END FROM klock.events WHERE id > " +
                          values(leading_number<std::int64_t>(position.front())) + " OR id = ANY (" +
                          values.array({position.begin() + 1, position.end()}) + "::bigint[]) ORDER BY id";
  KLOCK_TRY(snapshot, database.read(values.in(sql), limits, Answer::large));
  EventPage page;
  for (const Row& row : snapshot.rows)
    if (auto event = parse_event(row.at(1))) page.events.push_back(*std::move(event));
  page.position = position_after(position, snapshot.rows);
  page.may_be_cut = page.events.size() >= k_events_kept;
  return page;
}

Result<Counted> read_statistics(Database& database, const std::string& prefix, std::size_t most,
                                Limits limits) {
  Values values;
  const std::string of_prefix = "prefix = " + values(stored_key(prefix));
  const std::string sql = "SELECT 0::bigint AS id, version, data, '' FROM klock.statistics WHERE " +
                          of_prefix + " UNION ALL (SELECT id, 0, data, uncounted FROM klock.events WHERE " +
                          of_prefix + " AND uncounted IS NOT NULL ORDER BY id LIMIT " + values(most) +
                          ") ORDER BY id";
  KLOCK_TRY(snapshot, database.read(values.in(sql), limits));
  Counted counted{rules::Summary(""), 0, {}, snapshot.now};
  for (const Row& row : snapshot.rows) {
    if (number_at(row, 0) == 0) {
      counted.summary = rules::Summary(row.at(2));
      counted.version = number_at(row, 1);
      continue;
    }
    counted.events.push_back(row.at(0));
    if (const auto event = rules::parse_uncounted(row.at(2), row.at(3))) counted.summary.add(*event);
  }
  return counted;
}

Result<bool> store_statistics(Database& database, const std::string& prefix, const Counted& counted,
                              Limits limits) {
  Values values;
  const std::string of_prefix = values(stored_key(prefix));
  const std::string sql =
      "WITH won AS (INSERT INTO klock.statistics VALUES (" + of_prefix + ", " + values(counted.version + 1) +
      ", " + values(counted.now) + ", " + values(counted.summary.text()) +
      ") ON CONFLICT (prefix) DO UPDATE SET (version, changed_us, data) = "
      "(excluded.version, excluded.changed_us, excluded.data) WHERE statistics.version + 1 = "
      "excluded.version "
      "RETURNING 1), "
      "counted AS (UPDATE klock.events SET uncounted = NULL WHERE id = ANY (" +
      values.array(counted.events) +
      "::bigint[]) AND EXISTS (SELECT FROM won)) "
      ", cut AS (DELETE FROM klock.events WHERE prefix = " +
      of_prefix +
      " AND uncounted IS NULL AND EXISTS (SELECT FROM won) AND id <= (SELECT id FROM klock.events WHERE "
      "prefix = " +
      of_prefix + " AND at_us IS NOT NULL ORDER BY id DESC OFFSET " + values(k_events_kept) +
      " LIMIT 1)) SELECT 1 FROM won";
  KLOCK_TRY(won, database.write(values.in(sql), Commit::lazy, limits));
  return !won.empty();
}

}  // namespace klock::postgres
