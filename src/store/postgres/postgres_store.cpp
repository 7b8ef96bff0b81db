// SPDX-License-Identifier: MIT
#include "store/postgres/postgres_store.hpp"

#include "config/url/postgres_url.hpp"
#include "jobs/job_record.hpp"
#include "store/postgres/doctor/doctor.hpp"
#include "store/postgres/postgres_acquisition.hpp"
#include "store/postgres/sql/history.hpp"
#include "store/postgres/sql/jobs.hpp"
#include "store/postgres/sql/marks.hpp"
#include "store/postgres/sql/schema.hpp"
#include "util/backoff.hpp"
#include "util/random.hpp"

#include <algorithm>
#include <deque>

namespace klock::postgres {
namespace {

constexpr Capabilities k_capabilities{
    .name = "PostgreSQL",
    .no_replicas = "PostgreSQL does not need it: name a synchronous standby in synchronous_standby_names"};
constexpr std::size_t k_all_events = INT32_MAX;

bool has_expired_hold(const rules::Record& record) {
  return std::ranges::count(rules::sweep(record).events, EventKind::expired, &Event::kind) > 0;
}

class Store final : public LockStore,
                    MarkStore,
                    NewestStore,
                    History,
                    Diagnostics,
                    JobStore,
                    ReportStore,
                    Connections {
 public:
  Store(const PostgresUrl& url, const std::string& prefix)
      : LockStore(k_capabilities),
        target_(make_target(url)),
        description_(target_ ? (*target_)->describe : describe_postgres_url(url)),
        prefix_(prefix),
        pipeline_(std::make_shared<rules::Pipeline>(make_backend(true))) {}

  std::string describe() const override { return description_; }
  std::unique_ptr<Acquisition> acquire(Claim claim) override {
    auto backend = make_backend(claim.connection != ConnectionUse::own && !allows_stale_reads_);
    auto pipeline = claim.connection == ConnectionUse::always_shared ? pipeline_ : nullptr;
    return std::make_unique<PostgresAcquisition>(std::move(backend), std::move(claim), std::move(pipeline));
  }
  std::unique_ptr<Hold> attach(Claim claim) override {
    auto pipeline = claim.connection == ConnectionUse::always_shared ? pipeline_ : nullptr;
    auto backend = make_backend(pipeline != nullptr);
    return std::make_unique<rules::Session>(std::move(backend), std::move(claim), std::move(pipeline));
  }

  void allow_stale_reads(const std::function<void(const Error&)>& on_stale_read) override {
    allows_stale_reads_ = true;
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
    return {.marks = this,
            .history = this,
            .diagnostics = this,
            .newest = this,
            .jobs = this,
            .connections = this,
            .reports = this};
  }

  bool is_kept() const override { return connection_->is_kept(); }
  void set_kept(bool is_kept) override { connection_->set_kept(is_kept); }
  Instant rest(Instant deadline, Interrupt interrupt) override;
  Instant end_round(bool is_last, Instant deadline, Interrupt interrupt) override;

  Result<std::optional<Mark>> mark(const LockName& lock, const std::string& key, Instant deadline) override {
    return done(read_record(database(), {lock.key, key}, {deadline}).transform(rules::mark_of));
  }
  Result<BriefMarks> read_marks(const std::vector<MarkName>& marks, Instant deadline,
                                Interrupt interrupt) override {
    return done(find_marks(database(), marks, {deadline, interrupt}));
  }
  Status add_marks(const std::vector<NewMark>& marks, Instant deadline, Interrupt interrupt) override;
  Status extend_marks(const std::vector<MarkName>& marks, Duration keep, Instant deadline,
                      Interrupt interrupt) override {
    return done(extend_mark_rows(database(), marks, keep, {deadline, interrupt}));
  }
  Status scan_marks(const MarkScan& scan) override { return done(scan_mark_rows(database(), scan)); }
  Result<std::size_t> merge_marks(const std::vector<MarkOfLock>& marks, Instant deadline,
                                  Interrupt interrupt) override {
    return done(merge_mark_rows(database(), marks, {deadline, interrupt}));
  }
  bool lacks_tables() override { return database().lacks_schema(); }
  Result<bool> clear_mark(const LockName& lock, const std::string& key, Instant deadline) override {
    return done(delete_mark(database(), lock.key, key, {deadline}));
  }
  Status clear_marks(const std::vector<MarkName>& marks, Instant deadline) override {
    return done(delete_marks(database(), marks, Commit::durable, {deadline}));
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
  Result<std::vector<Finding>> examine(Duration ttl, Instant deadline, Interrupt interrupt) override {
    KLOCK_CHECK(target_);
    return postgres::examine(*target_, ttl, deadline, interrupt);
  }
  Status check_access(const Claim&, Instant deadline, Interrupt interrupt) override {
    KLOCK_CHECK(target_);
    return done(postgres::check_access(*target_, database().connection(), deadline, interrupt));
  }
  Result<StoredJobs> read_jobs(const std::string& name, Instant deadline, Interrupt interrupt) override {
    return done(read_job_rows(database(), prefix_, name, {deadline, interrupt}));
  }
  Status append_to_job(const std::string& name, const std::string& lines, Instant deadline) override {
    return done(append_job_row(database(), prefix_, name, lines, {deadline}));
  }
  Result<bool> forget_job(const std::string& name, Instant deadline) override {
    return done(delete_job_row(database(), prefix_, name, {deadline}));
  }
  Status pause(const LockName& lock, const ProcessInfo& who, Duration time, Instant deadline) override {
    return done(write_pause(database(), lock.key, who, time, {deadline}));
  }
  Result<bool> resume(const LockName& lock, Instant deadline) override {
    return clear_mark(lock, k_pause_key, deadline);
  }
  Result<std::vector<StoredReport>> read_reports(const std::vector<ReportName>& names, Instant deadline,
                                                 Interrupt interrupt) override {
    return done(read_report_rows(database(), names, {deadline, interrupt}));
  }
  Status write_report(const ReportName& name, const TextAt& text_at, Instant deadline,
                      Interrupt interrupt) override {
    return done(write_report_row(database(), name, text_at, {deadline, interrupt}));
  }
  Result<bool> replace_report(const ReportName& name, const std::string& before, const std::string& after,
                              Instant deadline, Interrupt interrupt) override {
    return done(replace_report_row(database(), name, before, after, {deadline, interrupt}));
  }
  Status remove_reports(const std::vector<ReportName>& names, Instant deadline) override {
    return done(delete_report_rows(database(), names, {deadline}));
  }

 private:
  Database& database() { return backend_.database(); }
  std::unique_ptr<PostgresBackend> make_backend(bool shares) const {
    return std::make_unique<PostgresBackend>(
        shares ? connection_ : std::make_shared<SharedConnection>(target_), prefix_);
  }
  // Every request ends with this call.
  template <class Outcome>
  Outcome done(Outcome outcome) {
    connection_->close_if_unused();
    return outcome;
  }
  Instant go_offline();
  Result<std::vector<Event>> expired_holds(Limits limits);

  const MadeTarget target_;
  const std::string description_;
  const std::string prefix_;
  const std::shared_ptr<SharedConnection> connection_ = std::make_shared<SharedConnection>(target_);
  const std::shared_ptr<rules::Pipeline> pipeline_;
  PostgresBackend& backend_ = static_cast<PostgresBackend&>(pipeline_->backend());
  Backoff offline_pauses_{std::chrono::seconds(1), std::chrono::seconds(5)};
  bool allows_stale_reads_ = false;
};

Instant Store::rest(Instant deadline, Interrupt interrupt) {
  return database().is_connected() && backend_.is_crowded_for_observer({deadline, interrupt}) ? go_offline()
                                                                                              : Instant();
}

// Behind a pooler, a holder that gave its session up might get none back for its renewals.
Instant Store::end_round(bool is_last, Instant deadline, Interrupt interrupt) {
  if (is_last || database().is_connected()) backend_.count_kept_events(is_last, {deadline, interrupt});
  if (is_last || !database().is_connected() || database().is_pooled()) return {};
  return backend_.is_crowded({deadline, interrupt}) ? go_offline() : Instant();
}

// The pause is up to twice as long by chance, or those that have started together would log in together.
Instant Store::go_offline() {
  Connections::rest({}, {});
  if (database().is_pooled()) return {};
  const Duration pause = offline_pauses_.next();
  return BootClock::now() + pause + Duration(random_below(static_cast<std::uint64_t>(pause.count())));
}

Status Store::add_marks(const std::vector<NewMark>& marks, Instant deadline, Interrupt interrupt) {
  const KeptConnection connection(*this);
  std::deque<rules::Transaction> transactions;
  std::vector<rules::Transaction*> all;
  for (const NewMark& mark : marks) {
    transactions.push_back(
        {{.key = mark.claim.lock.key, .once = mark.claim.once->key, .is_urgent = true},
         [&](const rules::Record& record) { return rules::add_mark(record, mark.claim, mark.note); }});
    all.push_back(&transactions.back());
  }
  rules::transact_all(backend_, all, {deadline, interrupt});
  for (rules::Transaction& one : transactions) {
    KLOCK_CHECK(one.outcome);
    if (!*one.outcome)
      KLOCK_CHECK(rules::transact(backend_, one.query, one.decide, {deadline, interrupt}, one.tries));
  }
  return {};
}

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
  KLOCK_TRY(records, done(read_records(database(), prefix_, Selection::in_use, {deadline, interrupt})));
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
  const KeptConnection connection(*this);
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
  const KeptConnection connection(*this);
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
