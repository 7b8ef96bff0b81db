// SPDX-License-Identifier: MIT
#include "store/postgres/postgres_backend.hpp"

#include "store/postgres/sql/changes.hpp"
#include "store/postgres/sql/history.hpp"
#include "store/postgres/sql/jobs.hpp"
#include "store/postgres/sql/upkeep.hpp"
#include "store/rules/driver/transaction.hpp"
#include "util/random.hpp"

#include <algorithm>

namespace klock::postgres {
namespace {

// One client in this many tidies up, and may do so for far more clients than that.
constexpr std::uint64_t k_tidy_share = 50;
constexpr std::size_t k_events_to_count = 2000;
constexpr std::size_t k_most_kept_events = 4000;  // each takes 1 KB of memory
constexpr Duration k_count_interval = std::chrono::seconds(1);
constexpr int k_tries_to_count = 5;
constexpr Duration k_tidy_time = std::chrono::seconds(1);
constexpr Duration k_idle_time = Milliseconds(5);
constexpr Duration k_preparation_time = Milliseconds(150);
// Shorter than one try of a renewal with the default lease.
constexpr Duration k_pooled_turn = std::chrono::seconds(2);
// So many observers stay connected beside the waiters of a long queue.
constexpr std::size_t k_least_observers = 3;

}  // namespace

Result<rules::Record> PostgresBackend::read(const rules::Query& query, Limits limits) {
  return read_record(database(), query, limits);
}

Result<rules::WriteReply> PostgresBackend::write(const std::string& key, const rules::Record& read,
                                                 const rules::Change& change, Limits limits) {
  has_written_ = true;
  return write_change(database(), prefix_, key, read, change, limits);
}

Result<std::vector<rules::Record>> PostgresBackend::read_all(const std::vector<rules::Query>& queries,
                                                             Limits limits) {
  database().stop_listening(limits);
  return read_records(database(), queries, limits);
}

Result<std::vector<rules::WriteReply>> PostgresBackend::write_all(const std::vector<rules::Write>& writes,
                                                                  Limits limits) {
  KLOCK_TRY(replies, write_changes(database(), prefix_, writes, limits));
  for (std::size_t i = 0; i < writes.size(); ++i)
    for (const Event& event : writes[i].change.events)
      if (replies[i].outcome == rules::Written::done && event.scope == Event::Scope::statistics)
        uncounted_.push_back(event);
  return replies;
}

// This also cuts the log down, which the failed items of a batch may have filled.
void PostgresBackend::count_kept_events(bool is_last, Limits limits) {
  if (uncounted_.empty()) return;
  // On a distant server the counting must leave the connection to the items.
  if (next_count_ == k_never)
    next_count_ = BootClock::now() + std::max(k_count_interval, 50 * database().request_time());
  if (!is_last && BootClock::now() < next_count_ && uncounted_.size() < k_most_kept_events) return;
  next_count_ = k_never;
  for (int tries = is_last ? k_tries_to_count : 1; tries > 0 && !uncounted_.empty(); --tries) {
    auto counted = read_statistics(database(), prefix_, k_events_to_count, limits);
    if (!counted) return;
    for (const Event& event : uncounted_) counted->summary.add(event);
    // After an error they may be counted, and must not be counted twice.
    if (store_statistics(database(), prefix_, *counted, limits).value_or(true)) uncounted_.clear();
  }
}

// A process that waits has time to prepare what it will do next.
Result<Wake> PostgresBackend::wait(Instant until, Interrupt interrupt) {
  connection_->close_if_all_rest();
  if (database().may_prepare() && until > BootClock::now() + k_preparation_time) {
    KLOCK_TRY(wake, connection_->wait(this, BootClock::now() + k_idle_time, interrupt));
    if (wake != Wake::timeout) return wake;
    prepare_hand_over(database(), {until, interrupt});
  }
  return connection_->wait(this, until, interrupt);
}

// The application needs connections too.
std::size_t PostgresBackend::kept_connections() const {
  return std::max<std::size_t>(database().max_connections() / 3, 1);
}

// A pooler in session mode does not tell that others wait for our session. Among them may be the holder, or
// its job.
bool PostgresBackend::is_crowded(Limits limits) {
  if (database().is_pooled()) return BootClock::now() >= database().connected_at() + k_pooled_turn;
  return database().count_sessions(limits) > kept_connections();
}

// The sessions alone would also count a burst of waiters, which soon disconnect.
bool PostgresBackend::is_crowded_by_holders(Limits limits) {
  return !database().is_pooled() && database().count_sessions(limits) > 2 * kept_connections() &&
         count_locks_in_use(database(), limits).value_or(0) > kept_connections();
}

// The oldest observers stay, so that they do not all leave and return together.
bool PostgresBackend::is_crowded_for_observer(Limits limits) {
  if (database().is_pooled()) return is_crowded(limits);
  const auto [sessions, earlier] = database().count_as_observer(limits);
  return sessions > kept_connections() || (sessions > rules::k_awake_waiters && earlier >= k_least_observers);
}

void PostgresBackend::finish(Limits limits) {
  limits.deadline = std::min(limits.deadline, BootClock::now() + k_tidy_time);
  if (std::exchange(has_written_, false) && random_below(k_tidy_share) == 1) static_cast<void>(tidy(limits));
  disconnect();
}

Status PostgresBackend::tidy(Limits limits) {
  static_cast<void>(tidy_job_rows(database(), prefix_, limits));
  KLOCK_TRY(counted, read_statistics(database(), prefix_, k_events_to_count, limits));
  KLOCK_CHECK(store_statistics(database(), prefix_, counted, limits));
  // The rules remove what has expired in a lock that nobody asks for any more, as they log the ends of holds.
  KLOCK_TRY(abandoned, read_records(database(), prefix_, Selection::abandoned, limits));
  KLOCK_CHECK(sweep_single_entries(database(), prefix_, abandoned, limits));
  KLOCK_CHECK(delete_old_rows(database(), limits));
  for (const rules::Record& record : abandoned) {
    if (record.entries.size() == 1) continue;
    rules::Tries tries;
    KLOCK_CHECK(rules::transact(*this, {record.entries.front().lock.key}, rules::sweep, limits, tries));
  }
  return {};
}

}  // namespace klock::postgres
