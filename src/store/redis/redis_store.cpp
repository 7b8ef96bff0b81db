// SPDX-License-Identifier: MIT
#include "store/redis/redis_store.hpp"

#include "jobs/job_record.hpp"
#include "lease/name.hpp"
#include "lease/stored_json.hpp"
#include "store/redis/client/client.hpp"
#include "store/redis/client/job_records.hpp"
#include "store/redis/client/script_pipeline.hpp"
#include "store/redis/doctor/doctor.hpp"
#include "store/redis/query/event_log.hpp"
#include "store/redis/query/expired_holds.hpp"
#include "store/redis/query/lock_reader.hpp"
#include "store/redis/query/many_marks.hpp"
#include "store/redis/query/statistics.hpp"
#include "store/redis/schema/foreign.hpp"
#include "store/redis/schema/keys.hpp"
#include "store/redis/schema/script_replies.hpp"
#include "store/redis/schema/scripts.hpp"
#include "store/redis/session/access_check.hpp"
#include "store/redis/session/fallback_session.hpp"
#include "store/redis/session/session_support.hpp"
#include "store/redis/session/transaction_log.hpp"

#include <algorithm>

namespace klock {
namespace redis {
namespace {

constexpr std::size_t k_batch = 1000;  // list() reads this many locks in one batch

class Store final : public LockStore,
                    MarkStore,
                    History,
                    Diagnostics,
                    NewestStore,
                    JobStore,
                    ReportStore,
                    Connections {
 public:
  Store(Topology topology, const std::string& prefix, Scripting scripting)
      : LockStore({.may_hide_locks = true, .may_lose_data = true, .group_life = k_least_group_life}),
        topology_(std::move(topology)),
        prefix_(prefix),
        scripting_(scripting) {}

  std::string describe() const override { return redis::describe(topology_); }
  std::unique_ptr<Acquisition> acquire(Claim claim) override {
    return std::make_unique<SessionAcquisition<FallbackSession>>(session_for(std::move(claim)));
  }
  std::unique_ptr<Hold> attach(Claim claim) override { return session_for(std::move(claim)); }
  void allow_stale_reads(const std::function<void(const Error&)>& on_stale_read) override {
    role_check_.on_stale_read = on_stale_read;
  }
  Result<LockState> inspect(const LockName& lock, Instant deadline, Interrupt interrupt) override;
  Result<std::vector<LockState>> inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                              Interrupt interrupt) override;
  Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                      Interrupt interrupt) override;
  std::vector<Result<EvictionResult>> evict(const EvictionRequest& request,
                                            std::span<const Holder> holders) override;
  Facets facets() override { return {this, this, this, this, this, this, this}; }

  bool is_kept() const override { return idle_.keeps(); }
  void set_kept(bool is_kept) override {
    idle_ = is_kept ? IdleConnections::make() : IdleConnections();
    pipeline_.reset();
  }

  Result<std::optional<Mark>> mark(const LockName& lock, const std::string& key, Instant deadline) override;
  Result<BriefMarks> read_marks(const std::vector<MarkName>& marks, Instant deadline,
                                Interrupt interrupt) override;
  Status add_marks(const std::vector<NewMark>& marks, Instant deadline, Interrupt interrupt) override;
  Status extend_marks(const std::vector<MarkName>& marks, Duration keep, Instant deadline,
                      Interrupt interrupt) override;
  Status scan_marks(const MarkScan& scan) override {
    LockReader reader = new_reader();
    return plain(scan_mark_keys(topology_, reader, scan));
  }
  Result<std::size_t> merge_marks(const std::vector<MarkOfLock>& marks, Instant deadline,
                                  Interrupt interrupt) override {
    const KeptConnection connection(*this);
    LockReader reader = new_reader();
    return plain(merge_mark_keys(reader, marks, deadline, interrupt));
  }
  Result<bool> clear_mark(const LockName& lock, const std::string& key, Instant deadline) override;
  Status clear_marks(const std::vector<MarkName>& marks, Instant deadline) override;
  Result<std::string> raise_newest(const LockName& lock, const std::string& text, Instant deadline,
                                   Interrupt interrupt) override;
  Status record(const Event& event, Instant deadline, Interrupt interrupt) override;
  Result<EventPage> events(const EventQuery& query, Instant deadline, Interrupt interrupt) override;
  Result<std::vector<GroupStatistics>> statistics(Instant deadline, Interrupt interrupt) override;
  Result<std::vector<Finding>> examine(Duration ttl, Instant deadline, Interrupt interrupt) override;
  Status check_access(const Claim& claim, Instant deadline, Interrupt interrupt) override {
    return redis::check_access(topology_, prefix_, claim, scripting_, idle_, deadline, interrupt);
  }
  Result<StoredJobs> read_jobs(const std::string& name, Instant deadline, Interrupt interrupt) override;
  Status append_to_job(const std::string& name, const std::string& lines, Instant deadline) override;
  bool may_be_releasing(const std::string& key, std::int64_t now_ms, Instant deadline) override;
  Result<bool> forget_job(const std::string& name, Instant deadline) override;
  Status pause(const LockName& lock, const ProcessInfo& who, Duration time, Instant deadline) override;
  Result<bool> resume(const LockName& lock, Instant deadline) override {
    return clear_mark(lock, k_pause_key, deadline);
  }
  Result<std::vector<StoredReport>> read_reports(const std::vector<ReportName>& names, Instant deadline,
                                                 Interrupt interrupt) override {
    return plain(new_reader().read_reports(names, deadline, interrupt));
  }
  Status write_report(const ReportName& name, const TextAt& text_at, Instant deadline,
                      Interrupt interrupt) override;
  Result<bool> replace_report(const ReportName& name, const std::string& before, const std::string& after,
                              Instant deadline, Interrupt interrupt) override;
  Status remove_reports(const std::vector<ReportName>& names, Instant deadline) override {
    return clear_marks(as_marks(names), deadline);
  }

 private:
  Io<std::vector<LockName>> known_locks(Instant deadline, Interrupt interrupt);
  std::unique_ptr<FallbackSession> session_for(Claim claim) {
    if (claim.job) claim.job->ends_late = std::holds_alternative<ClusterUrl>(topology_);
    if (claim.connection != ConnectionUse::always_shared)
      return std::make_unique<FallbackSession>(topology_, prefix_, with_group(std::move(claim)));
    if (!pipeline_)
      pipeline_ = std::make_shared<ScriptPipeline>(topology_, role_check(topology_, claim), idle_);
    return std::make_unique<FallbackSession>(topology_, prefix_, with_group(std::move(claim)), idle_,
                                             pipeline_);
  }
  Result<Eviction> evict_one(const EvictionRequest& request, const Holder& shown, Instant deadline);
  Status wake_others(const LockName& lock, const Holder& removed, Instant deadline);
  // A client for the keys that all locks share: the index, the log and the statistics.
  Client common_client(const IdleConnections& idle = {}) const {
    return Client(topology_, index_key(prefix_), {}, role_check_, idle);
  }
  LockReader new_reader() const { return {topology_, prefix_, role_check_, idle_}; }

  const Topology topology_;
  const std::string prefix_;
  const Scripting scripting_;
  IdleConnections idle_;  // for requests that only read, and for ConnectionUse::always_shared
  std::shared_ptr<ScriptPipeline> pipeline_;
  // The check of the server's role for requests that only read; allow_stale_reads() relaxes it.
  RoleCheck role_check_;
};

Result<LockState> Store::inspect(const LockName& lock, Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(states, plain(new_reader().read({lock}, deadline, interrupt)));
  return plain(std::move(states.front()));
}

Result<std::vector<LockState>> Store::inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                                   Interrupt interrupt) {
  KLOCK_TRY(readings, plain(new_reader().read(locks, deadline, interrupt, QueueDetail::brief)));
  std::vector<LockState> states;
  for (auto& reading : readings) {
    KLOCK_TRY(state, plain(std::move(reading)));
    states.push_back(std::move(state));
  }
  return states;
}

// Returns the locks in the index, with their keys but no names. Some of them may have been free for long.
Io<std::vector<LockName>> Store::known_locks(Instant deadline, Interrupt interrupt) {
  const std::string index = index_key(prefix_);
  Pipeline out;
  out.add({"ZRANGE", index, "0", "-1"});
  KLOCK_TRY(replies, common_client(idle_).commands(out, deadline, interrupt));
  Reply& members = replies[0];
  if (members.is_error() && members.text.starts_with("WRONGTYPE"))
    return fault(Cause::final, ErrorKind::refused, "the key " + index + " is in use for something else",
                 "klock keeps the list of locks there: have the program that owns the key rename it, or "
                 "choose another --prefix on all hosts at once");
  if (members.is_error()) return Unexpected<Fault>(fault_of(members.text));
  std::vector<LockName> locks;
  for (Reply& member : members.items) locks.push_back({"", std::move(member.text)});
  return locks;
}

Result<std::vector<LockState>> Store::list(const std::string& pattern, Instant deadline,
                                           Interrupt interrupt) {
  const KeptConnection connection(*this);
  LockReader reader = new_reader();
  KLOCK_TRY(locks, plain(known_locks(deadline, interrupt)));
  std::erase_if(locks, [&](const LockName& lock) {
    const auto name = plain_name(prefix_, lock.key);
    return name && !matches(*name, pattern);
  });
  std::vector<LockState> states;
  for (auto from = locks.begin(); from != locks.end();) {
    const auto to = from + std::min<std::ptrdiff_t>(k_batch, locks.end() - from);
    KLOCK_TRY(some, plain(reader.read({from, to}, deadline, interrupt)));
    for (auto& state : some) {
      if (!state && is_command_refused(state.error())) KLOCK_CHECK(plain(state));
      if (!state && is_transient(state.error().error.kind)) {
        const Error& why = state.error().error;
        if (!role_check_.on_stale_read) return Unexpected(why);
        role_check_.on_stale_read({why.kind, "a lock that may be held is left out: " + why.what, why.hint});
      }
      // A lock that this user may not read must not hide the others.
      if (!state || (state->occupancy == Occupancy::free && state->waiters.empty())) continue;
      std::string& name = state->lock.name;
      const std::string& key = state->lock.key;
      name = plain_name(prefix_, key).value_or(name.empty() ? key : name);
      if (!matches(name, pattern)) continue;
      states.push_back(*std::move(state));
    }
    from = to;
  }
  std::sort(states.begin(), states.end(),
            [](const LockState& a, const LockState& b) { return a.lock.name < b.lock.name; });
  return states;
}

Result<std::optional<Mark>> Store::mark(const LockName& lock, const std::string& key, Instant deadline) {
  const std::string once = once_key(lock.key, key);
  Client client(topology_, once, {}, role_check_, idle_);
  KLOCK_TRY(stored, plain(client.command({"GET", once}, deadline, Interrupt{})));
  if (stored.type == Reply::Type::nil) return std::nullopt;
  KLOCK_TRY(left, plain(client.command({"PTTL", once}, deadline, Interrupt{})));
  return parse_mark(key, stored.text, left.integer);
}

// Both a user who may only lock and a user who may only look have the right to GET. Unlike PTTL and EXISTS,
// GET counts as a use of the key, so a server that evicts keys prefers others.
Result<BriefMarks> Store::read_marks(const std::vector<MarkName>& marks, Instant deadline,
                                     Interrupt interrupt) {
  KLOCK_TRY(replies, plain(new_reader().send_for_marks("GET", marks, deadline, interrupt)));
  BriefMarks marked;
  for (const Reply& reply : replies)
    marked.push_back(reply.type == Reply::Type::nil ? std::nullopt : std::optional(brief_mark(reply.text)));
  return marked;
}

Status Store::clear_marks(const std::vector<MarkName>& marks, Instant deadline) {
  KLOCK_CHECK(plain(new_reader().send_for_marks("DEL", marks, deadline, {})));
  return {};
}

Status Store::add_marks(const std::vector<NewMark>& marks, Instant deadline, Interrupt interrupt) {
  std::vector<MarkName> names;
  for (const auto& [claim, note] : marks) names.push_back({claim.lock, claim.once->key});
  const auto arguments = [&](std::size_t position) -> std::vector<std::string> {
    const auto& [claim, note] = marks[position];
    return {mark_json(claim.who, claim.once->is_fixed, note), "PX",
            std::to_string(std::chrono::ceil<Milliseconds>(claim.once->keep).count()), "NX"};
  };
  KLOCK_CHECK(plain(LockReader(topology_, prefix_, {}, idle_)
                        .send_for_marks("SET", names, deadline, interrupt, arguments)));
  return {};
}

Status Store::extend_marks(const std::vector<MarkName>& marks, Duration keep, Instant deadline,
                           Interrupt interrupt) {
  const KeptConnection connection(*this);
  LockReader reader = new_reader();
  KLOCK_TRY(left, plain(reader.send_for_marks("PTTL", marks, deadline, interrupt)));
  std::vector<MarkName> due;
  for (std::size_t i = 0; i < marks.size(); ++i)
    if (left[i].integer >= 0 && left[i].integer < k_mark_due.count()) due.push_back(marks[i]);
  KLOCK_TRY(texts, plain(reader.send_for_marks("GET", due, deadline, interrupt)));
  std::vector<MarkName> extended;
  for (std::size_t i = 0; i < due.size(); ++i)
    if (!parse_mark({}, texts[i].text, 0).is_fixed) extended.push_back(due[i]);
  const std::string life = std::to_string(std::chrono::ceil<Milliseconds>(keep).count());
  KLOCK_CHECK(plain(reader.send_for_marks("PEXPIRE", extended, deadline, interrupt,
                                          [&](std::size_t) { return std::vector{life}; })));
  return {};
}

Result<bool> Store::clear_mark(const LockName& lock, const std::string& key, Instant deadline) {
  const std::string once = once_key(lock.key, key);
  Client client(topology_, once, {}, RoleCheck{});
  KLOCK_TRY(answer, plain(client.command({"DEL", once}, deadline, Interrupt{})));
  return answer.integer == 1;
}

Status Store::pause(const LockName& lock, const ProcessInfo& who, Duration time, Instant deadline) {
  const std::string key = LockKeys(lock.key, prefix_).pause;
  const std::int64_t ms = std::chrono::ceil<Milliseconds>(time).count();
  KLOCK_CHECK(
      plain(Client(topology_, key, {}, RoleCheck{})
                .command({"SET", key, mark_json(who, false, {}, wall_ms() + ms), "PX", std::to_string(ms)},
                         deadline, {})));
  return {};
}

Status Store::write_report(const ReportName& name, const TextAt& text_at, Instant deadline,
                           Interrupt interrupt) {
  const std::string key = once_key(name.batch.key, name.as_mark().key);
  Client client(topology_, key, {}, RoleCheck{}, idle_);
  KLOCK_TRY(time, plain(client.command({"TIME"}, deadline, interrupt)));
  const std::string life = std::to_string(report_life(name.place)->count());
  KLOCK_CHECK(
      plain(client.command({"SET", key, text_at(milliseconds_of(time)), "PX", life}, deadline, interrupt)));
  return {};
}

Result<bool> Store::replace_report(const ReportName& name, const std::string& before,
                                   const std::string& after, Instant deadline, Interrupt interrupt) {
  const std::string key = once_key(name.batch.key, name.as_mark().key);
  const std::string life = std::to_string(report_life(name.place)->count());
  const scripts::ReplaceReport arguments{.before = before, .after = after, .life = life};
  Client client(topology_, key, {}, RoleCheck{}, idle_);
  KLOCK_TRY(reply, plain(client.call(script_call(arguments, {key}), deadline, interrupt)));
  return reply.integer == 1;
}

Result<StoredJobs> Store::read_jobs(const std::string& name, Instant deadline, Interrupt interrupt) {
  Client client = common_client(idle_);
  return plain(JobRecords{client, jobs_key(prefix_), deadline, interrupt}.read(
      name.empty() ? JobRecords::k_all : name));
}

Status Store::append_to_job(const std::string& name, const std::string& lines, Instant deadline) {
  Client client = common_client();
  const std::string key = jobs_key(prefix_);
  const JobRecords records{client, key, deadline};
  KLOCK_CHECK(plain(records.append(name, lines)));
  // Only a new record can be one too many.
  const std::string record = records.read(name).value_or(StoredJobs{}).records[name];
  if (record == lines) records.tidy(JobRecords::k_all);
  if (record.size() > k_long_record) records.tidy(name);
  return {};
}

// Where ends are recorded late, a release leaves the lock in the index. A reader may lack ZSCORE.
bool Store::may_be_releasing(const std::string& key, std::int64_t now_ms, Instant deadline) {
  const auto index =
      common_client(idle_).command({"ZRANGE", index_key(prefix_), "0", "-1", "WITHSCORES"}, deadline, {});
  for (std::size_t i = 0; index && i < index->items.size(); i += 2)
    if (index->text_at(i) == key) return index->number_at(i + 1) >= now_ms;
  return !index;
}

Result<bool> Store::forget_job(const std::string& name, Instant deadline) {
  KLOCK_TRY(answer, plain(common_client().command({"HDEL", jobs_key(prefix_), name}, deadline, {})));
  return answer.integer == 1;
}

// The texts are the members of a sorted set. All have the same score, so the greatest is the last, whatever
// the order in which they were added. Only a member that a greater one follows is removed.
Result<std::string> Store::raise_newest(const LockName& lock, const std::string& text, Instant deadline,
                                        Interrupt interrupt) {
  const std::string key = LockKeys(lock.key, prefix_).newest;
  Client client(topology_, key, {}, RoleCheck{});
  KLOCK_TRY(stored, plain(client.command({"ZRANGE", key, "0", "-1"}, deadline, interrupt)));
  const std::string greatest = stored.items.empty() ? "" : stored.items.back().text;
  if (text <= greatest) return greatest;
  const std::string keep = std::to_string(std::chrono::floor<Milliseconds>(k_keep).count());
  Pipeline out;
  out.add({"ZADD", key, "0", text});
  out.add({"PEXPIRE", key, keep});
  out.add({"ZRANGE", key, "-1", "-1"});
  KLOCK_TRY(replies, plain(client.commands(out, deadline, interrupt)));
  for (const Reply& reply : replies)
    if (reply.is_error()) return Unexpected(fault_of(reply.text).error);
  std::vector<std::string_view> removal{"ZREM", key};
  for (const Reply& lesser : stored.items) removal.push_back(lesser.text);
  if (!stored.items.empty()) static_cast<void>(client.command(removal, deadline, interrupt));
  return std::string(replies.back().text_at(0));
}

Result<std::vector<Finding>> Store::examine(Duration ttl, Instant deadline, Interrupt interrupt) {
  return plain(redis::examine(topology_, prefix_, ttl, deadline, interrupt));
}

Status Store::record(const Event& event, Instant deadline, Interrupt interrupt) {
  const LockKeys keys(event.lock.key, prefix_, group_of(event.lock.name, event.group));
  const std::string reason = event.kind == EventKind::stop_requested
                                 ? request_json({event.by, event.reason}, event.id)
                                 : event.reason;
  const std::string mode = mode_text(event.mode, event.slots);
  const std::string details = details_json(event.lock, event.who);
  const scripts::Note note{.id = event.id,
                           .event = event_name(event.kind),
                           .mode = mode,
                           .details = details,
                           .reason = reason,
                           .unstopped = event.unstopped,
                           .waited = ""};
  Client client(topology_, keys.key);
  auto logged = client.call(script_call(note, keys.own(), keys.common()), deadline, interrupt);
  if (!logged && logged.error().error.kind == ErrorKind::refused && !is_counted(event.kind))
    TransactionLog(topology_, keys, client, deadline - BootClock::now()).write(event, interrupt);
  KLOCK_CHECK(plain(std::move(logged)));
  return {};
}

Result<EventPage> Store::events(const EventQuery& query, Instant deadline, Interrupt interrupt) {
  const KeptConnection connection(*this);
  Client client = common_client(idle_);
  KLOCK_TRY(page, plain(read_events(client, prefix_, query, deadline, interrupt)));
  if (!query.find_expired) return page;
  // A user who may not read the statistics still gets the log.
  std::vector<Event> overdue =
      read_statistics(client, prefix_, deadline, interrupt).value_or(Counted{}).overdue;
  std::erase_if(overdue, [&](const Event& hold) { return query.known_expired.contains(hold_key(hold)); });
  LockReader reader = new_reader();
  std::vector<Event> expired =
      confirm_expired(std::move(overdue), reader, client, prefix_, deadline, interrupt);
  std::erase_if(expired, [](const Event& hold) { return hold.result_only; });
  page.merge(expired);
  return page;
}

Result<std::vector<GroupStatistics>> Store::statistics(Instant deadline, Interrupt interrupt) {
  const KeptConnection connection(*this);
  Client client = common_client(idle_);
  KLOCK_TRY(counted, plain(read_statistics(client, prefix_, deadline, interrupt)));
  LockReader reader = new_reader();
  add_to_groups(counted.groups,
                confirm_expired(std::move(counted.overdue), reader, client, prefix_, deadline, interrupt));
  return std::move(counted.groups);
}

std::vector<Result<EvictionResult>> Store::evict(const EvictionRequest& request,
                                                 std::span<const Holder> holders) {
  return evict_each(request, holders, [&](const Holder& holder, Instant deadline) -> Result<EvictionResult> {
    KLOCK_TRY(outcome, evict_one(request, holder, deadline));
    if (outcome != Eviction::done || !holder.foreign) return EvictionResult{outcome};
    return EvictionResult{outcome, wake_others(request.lock, holder, BootClock::now() + request.timeout)};
  });
}

Result<Eviction> Store::evict_one(const EvictionRequest& request, const Holder& shown, Instant deadline) {
  const LockName& lock = request.lock;
  const LockKeys keys(lock.key, prefix_, group_of(lock.name, shown.who.group));
  const std::string json = request_json(request.stop, shown.id);
  Client client(topology_, keys.key, {}, RoleCheck{}, idle_);
  // Check the server's role with a harmless command first. If the script were sent together with the check, a
  // server in the wrong role would run it all the same.
  auto pong = client.command({"ECHO", "klock"}, deadline, Interrupt{});
  if (!pong && pong.error().cause != Cause::no_permission) KLOCK_CHECK(plain(std::move(pong)));
  const auto call = [&](const auto& arguments) {
    return client.call(script_call(arguments, keys.own(), keys.common()), deadline, Interrupt{});
  };
  KLOCK_TRY(answer, plain(request.how == EvictionRequest::How::ask
                              ? call(scripts::Ask{.fingerprint = shown.fingerprint, .request = json})
                              : call(scripts::Remove{.fingerprint = shown.fingerprint, .request = json})));
  return parse_eviction_reply(answer);
}

// Wakes the waiters of another program whose lock we have removed, as that program's release would have done.
// Only the signals of python-redis-lock and Redisson are known.
Status Store::wake_others(const LockName& lock, const Holder& removed, Instant deadline) {
  if (const auto list = signal_list_of(lock.key)) {
    Client client(topology_, *list);
    KLOCK_CHECK(plain(client.call(script_call(scripts::Signal{}, {*list}), deadline, Interrupt{})));
  }
  if (const auto signal = signal_of(lock.key, removed.client)) {
    // A Cluster passes a published message to all its servers, so it does not matter which server gets it.
    KLOCK_CHECK(plain(Client(topology_, lock.key)
                          .command({"PUBLISH", signal->channel, signal->message}, deadline, Interrupt{})));
  }
  return {};
}

}  // namespace
}  // namespace redis

std::unique_ptr<LockStore> open_redis_store(const redis::Topology& topology, const std::string& prefix,
                                            redis::Scripting scripting) {
  return std::make_unique<redis::Store>(topology, prefix, scripting);
}

}  // namespace klock
