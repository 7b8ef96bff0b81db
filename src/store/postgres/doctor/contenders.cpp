// SPDX-License-Identifier: MIT
#include "store/postgres/doctor/contenders.hpp"

#include "store/postgres/sql/records.hpp"
#include "store/postgres/sql/schema.hpp"
#include "util/random.hpp"
#include "util/threads/parked_thread.hpp"

namespace klock::postgres {
namespace {

constexpr int k_races = 5;

// Both contenders read the record, and then write it at the same time. Returns how many have succeeded.
Result<int> race(Database& first, Database& second, const std::string& key, Limits limits) {
  rules::Change change;
  change.header.emplace();
  KLOCK_TRY(ours, read_record(first, {key}, limits));
  KLOCK_TRY(theirs, read_record(second, {key}, limits));
  Result<rules::WriteReply> rival = rules::WriteReply{rules::Written::unknown};
  const auto write_theirs = [&] { rival = write_change(second, {}, key, theirs, change, limits); };
  ParkedThread thread;
  if (thread.reserve() == 0)
    thread.run(write_theirs);
  else
    write_theirs();
  const Result<rules::WriteReply> own = write_change(first, {}, key, ours, change, limits);
  thread.join();
  KLOCK_CHECK(own);
  KLOCK_CHECK(rival);
  if (own->outcome == rules::Written::unknown || rival->outcome == rules::Written::unknown)
    return failure(ErrorKind::unreachable, "the connection broke");
  return int{own->outcome == rules::Written::done} + int{rival->outcome == rules::Written::done};
}

}  // namespace

Finding try_contenders(const MadeTarget& target, Limits limits) {
  // A lock's name has no spaces.
  const std::string key = "klock doctor " + std::to_string(random_below(UINT32_MAX));
  Database first(target);
  Database second(target);
  Result<int> winners = 1;
  for (int count = 0; count < k_races && winners == 1; ++count) winners = race(first, second, key, limits);
  // If this fails, the row is removed with the other unused ones.
  static_cast<void>(
      first.write({"DELETE FROM klock.locks WHERE lock = $1", {stored_key(key)}}, Commit::lazy, limits));
  if (!winners) return {Severity::unknown, "contenders", winners.error().what};
  if (winners == 1) return {Severity::ok, "contenders", "of two that raced for a lock, only one got it"};
  return {Severity::danger, "contenders",
          std::string("of two that raced for a lock, ") + (winners == 0 ? "neither" : "both") + " got it",
          "use a real PostgreSQL, without triggers or policies on klock's tables"};
}

}  // namespace klock::postgres
