// SPDX-License-Identifier: MIT
#include "store/postgres/postgres_backend.hpp"

#include "store/postgres/sql/history.hpp"
#include "store/postgres/sql/upkeep.hpp"
#include "store/rules/driver/transaction.hpp"
#include "util/random.hpp"

#include <algorithm>

namespace klock::postgres {
namespace {

// One client in this many tidies up, and may do so for far more clients than that.
constexpr std::uint64_t k_tidy_share = 50;
constexpr std::size_t k_events_to_count = 2000;
constexpr Duration k_tidy_time = std::chrono::seconds(1);
constexpr Duration k_idle_time = Milliseconds(5);
constexpr Duration k_preparation_time = Milliseconds(150);
// Shorter than one try of a renewal with the default lease.
constexpr Duration k_pooled_turn = std::chrono::seconds(2);

}  // namespace

Result<rules::Record> PostgresBackend::read(const rules::Query& query, Limits limits) {
  return read_record(database_, query, limits);
}

Result<rules::WriteReply> PostgresBackend::write(const std::string& key, const rules::Record& read,
                                                 const rules::Change& change, Limits limits) {
  has_written_ = true;
  return write_change(database_, prefix_, key, read, change, limits);
}

// A process that waits has time to prepare what it will do next.
Result<Wake> PostgresBackend::wait(Instant until, Interrupt interrupt) {
  if (database_.may_prepare() && until > BootClock::now() + k_preparation_time) {
    KLOCK_TRY(wake, database_.wait(BootClock::now() + k_idle_time, interrupt));
    if (wake != Wake::timeout) return wake;
    prepare_hand_over(database_, {until, interrupt});
  }
  return database_.wait(until, interrupt);
}

// The application needs connections too.
std::size_t PostgresBackend::kept_connections() const {
  return std::max<std::size_t>(database_.max_connections() / 3, 1);
}

// A pooler in session mode does not tell that others wait for our session. Among them may be the holder, or
// its job.
bool PostgresBackend::is_crowded(Limits limits) {
  if (database_.is_pooled()) return BootClock::now() >= database_.connected_at() + k_pooled_turn;
  return database_.count_sessions(limits) > kept_connections();
}

// The sessions alone would also count a burst of waiters, which soon disconnect.
bool PostgresBackend::is_crowded_by_holders(Limits limits) {
  return !database_.is_pooled() && database_.count_sessions(limits) > 2 * kept_connections() &&
         count_locks_in_use(database_, limits).value_or(0) > kept_connections();
}

void PostgresBackend::finish(Limits limits) {
  if (std::exchange(has_written_, false) && random_below(k_tidy_share) == 1)
    static_cast<void>(tidy({std::min(limits.deadline, BootClock::now() + k_tidy_time), limits.interrupt}));
  disconnect();
}

Status PostgresBackend::tidy(Limits limits) {
  KLOCK_TRY(counted, read_statistics(database_, prefix_, k_events_to_count, limits));
  KLOCK_CHECK(store_statistics(database_, prefix_, counted, limits));
  // The rules remove what has expired in a lock that nobody asks for any more, as they log the ends of holds.
  KLOCK_TRY(abandoned, read_records(database_, prefix_, Selection::abandoned, limits));
  for (const rules::Record& record : abandoned) {
    rules::Tries tries;
    KLOCK_CHECK(rules::transact(*this, {record.entries.front().lock.key}, rules::sweep, limits, tries));
  }
  return delete_old_rows(database_, limits);
}

}  // namespace klock::postgres
