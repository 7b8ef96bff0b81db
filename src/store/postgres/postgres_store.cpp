// SPDX-License-Identifier: MIT
#include "store/postgres/postgres_store.hpp"

#include "config/url/postgres_url.hpp"
#include "store/postgres/doctor/doctor.hpp"
#include "store/postgres/postgres_backend.hpp"
#include "store/postgres/sql/history.hpp"
#include "store/postgres/sql/marks.hpp"
#include "store/postgres/sql/schema.hpp"
#include "store/rules/driver/session.hpp"

#include <algorithm>
#include <atomic>

namespace klock::postgres {
namespace {

constexpr Capabilities k_capabilities{
    .name = "PostgreSQL",
    .has_advisory_locks = true,
    .no_replicas = "PostgreSQL does not need it: name a synchronous standby in synchronous_standby_names"};
constexpr std::size_t k_all_events = INT32_MAX;

bool has_expired_hold(const rules::Record& record) {
  return std::ranges::count(rules::sweep(record).events, EventKind::expired, &Event::kind) > 0;
}

class Store final : public LockStore, MarkerStore, NewestStore, History {
 public:
  Store(const PostgresUrl& url, const std::string& prefix)
      : LockStore(k_capabilities),
        target_(make_target(url)),
        description_(target_ ? (*target_)->describe : describe_postgres_url(url)),
        prefix_(prefix),
        backend_(target_, prefix) {}

  std::string describe() const override { return description_; }
  std::unique_ptr<Acquisition> acquire(Claim claim) override {
    if (!has_acquired_.exchange(true)) database().disconnect();
    return std::make_unique<SessionAcquisition<rules::Session>>(session_for(std::move(claim)));
  }
  std::unique_ptr<Hold> attach(Claim claim) override { return session_for(std::move(claim)); }
  void allow_stale_reads(const std::function<void(const Error&)>& on_stale_read) override {
    database().allow_stale_reads(on_stale_read);
  }
  Result<LockState> inspect(const LockName& lock, Instant deadline, Interrupt interrupt) override {
    KLOCK_TRY(states, inspect_each({lock}, deadline, interrupt));
    return std::move(states.front());
  }
  Result<std::vector<LockState>> inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                              Interrupt interrupt) override;
  Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                      Interrupt interrupt) override;
  std::vector<Result<EvictionResult>> evict(const EvictionRequest& request,
                                            std::span<const Holder> holders) override {
    return done(rules::evict_all(backend_, request, holders));
  }
  Facets facets() override {
    return {.markers = this, .history = this, .diagnostics = &doctor_, .newest = this};
  }

  Result<std::optional<Marker>> marker(const LockName& lock, const std::string& key,
                                       Instant deadline) override {
    return done(read_record(database(), {lock.key, key}, {deadline}).transform(rules::marker_of));
  }
  Result<bool> clear_marker(const LockName& lock, const std::string& key, Instant deadline) override {
    return done(delete_marker(database(), lock.key, key, {deadline}));
  }
  Result<std::string> raise_newest(const LockName& lock, const std::string& text, Instant deadline,
                                   Interrupt interrupt) override {
    return done(raise_newest_text(database(), lock.key, text, {deadline, interrupt}));
  }
  Status record(const Event& event, Instant deadline, Interrupt interrupt) override {
    return done(record_event(database(), prefix_, event, {deadline, interrupt}));
  }
  Result<EventPage> events(const EventQuery& query, Instant deadline, Interrupt interrupt) override;
  Result<std::vector<GroupStatistics>> statistics(Instant deadline, Interrupt interrupt) override;

 private:
  Database& database() { return backend_.database(); }
  std::unique_ptr<rules::Session> session_for(Claim claim) const {
    return std::make_unique<rules::Session>(std::make_unique<PostgresBackend>(target_, prefix_),
                                            std::move(claim));
  }
  // Ends a call. A process that waits for a lock or holds it keeps no second connection for the other calls.
  template <class Outcome>
  Outcome done(Outcome outcome) {
    if (has_acquired_) database().disconnect();
    return outcome;
  }
  Result<std::vector<Event>> expired_holds(Limits limits);

  const MadeTarget target_;
  Doctor doctor_{target_};
  const std::string description_;
  const std::string prefix_;
  PostgresBackend backend_;
  std::atomic<bool> has_acquired_ = false;  // as with the other stores, several threads may call acquire()
};

Result<std::vector<LockState>> Store::inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                                   Interrupt interrupt) {
  std::vector<std::string> keys;
  for (const LockName& lock : locks) keys.push_back(lock.key);
  const Instant begun = BootClock::now();
  auto read = done(read_records(database(), keys, {deadline, interrupt}));
  // On a former primary every lease runs out, while its holder renews it on the new one.
  if (read && database().connected_at() < begun && std::ranges::any_of(*read, has_expired_hold)) {
    database().forget_host();
    read = done(read_records(database(), keys, {deadline, interrupt}));
  }
  KLOCK_TRY(records, std::move(read));
  std::vector<LockState> states;
  for (std::size_t i = 0; i < locks.size(); ++i) states.push_back(rules::state_of(records.at(i), locks[i]));
  return states;
}

Result<std::vector<LockState>> Store::list(const std::string& pattern, Instant deadline,
                                           Interrupt interrupt) {
  KLOCK_TRY(records, done(read_records(database(), prefix_, Selection::all, {deadline, interrupt})));
  std::vector<LockState> states;
  for (const rules::Record& record : records) {
    LockName lock = record.entries.front().lock;
    lock.name = plain_name(prefix_, lock.key).value_or(lock.name);
    LockState state = rules::state_of(record, lock);
    if ((!state.holders.empty() || !state.waiters.empty()) && matches(lock.name, pattern))
      states.push_back(std::move(state));
  }
  std::stable_sort(states.begin(), states.end(),
                   [](const LockState& a, const LockState& b) { return a.lock.name < b.lock.name; });
  return states;
}

// The events that the next client of each lock will log.
Result<std::vector<Event>> Store::expired_holds(Limits limits) {
  KLOCK_TRY(records, done(read_records(database(), prefix_, Selection::expired, limits)));
  std::vector<Event> expired;
  for (const rules::Record& record : records)
    for (Event& event : rules::sweep(record).events)
      if (event.kind == EventKind::expired) expired.push_back(std::move(event));
  return expired;
}

Result<EventPage> Store::events(const EventQuery& query, Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(page, done(read_events(database(), prefix_, query, {deadline, interrupt})));
  if (!query.find_expired) return page;
  KLOCK_TRY(expired, expired_holds({deadline, interrupt}));
  std::erase_if(expired, [&](const Event& event) {
    return event.wall_ms() < query.since_wall_ms || query.known_expired.contains(hold_key(event));
  });
  page.merge(expired);
  return page;
}

// The summary is read first, so that a hold whose end is logged in between is not counted twice.
Result<std::vector<GroupStatistics>> Store::statistics(Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(counted, done(read_statistics(database(), prefix_, k_all_events, {deadline, interrupt})));
  KLOCK_TRY(expired, expired_holds({deadline, interrupt}));
  for (const Event& event : expired) counted.summary.add(event);
  return counted.summary.groups(std::chrono::floor<Milliseconds>(counted.now).count());
}

}  // namespace
}  // namespace klock::postgres

std::unique_ptr<klock::LockStore> klock::open_postgres_store(const PostgresUrl& url,
                                                             const std::string& prefix) {
  return std::make_unique<postgres::Store>(url, prefix);
}

klock::Result<std::string> klock::postgres_setup_sql(const PostgresUrl& url) {
  KLOCK_TRY(target, postgres::make_target(url));
  return postgres::administrators_script(target->url.user);
}
