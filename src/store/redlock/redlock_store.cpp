// SPDX-License-Identifier: MIT
#include "store/redlock/redlock_store.hpp"

#include "jobs/job_record.hpp"
#include "store/redis/doctor/doctor.hpp"
#include "store/redis/redis_store.hpp"
#include "store/redis/wire/connection.hpp"
#include "store/redlock/decisions.hpp"
#include "store/redlock/doctor.hpp"
#include "store/redlock/merge.hpp"
#include "store/redlock/redlock_session.hpp"
#include "store/redlock/servers.hpp"

#include <algorithm>
#include <set>

namespace klock {
namespace redlock {
namespace {

constexpr Duration k_server_time = Milliseconds(2000);  // the time limit for one server's answer
// The time limit for one server's answer to `klock doctor`.
constexpr Duration k_examination = Milliseconds(4000);
constexpr Duration k_query_grace = Milliseconds(200);  // extra time once a majority has answered

constexpr Capabilities k_capabilities{
    .name = "a Redlock",
    .may_hide_locks = true,
    .group_life = k_least_group_life,
    .no_shared = "each server would admit readers and writers in a different order",
    .no_slots = "independent servers cannot count slots together",
    .no_queue = "there is no queue that could be counted",
    .no_marks = "a mark must survive server restarts, which a Redlock does not guarantee",
    .no_replicas = "it does not go with a Redlock, whose servers are not replicas"};

std::vector<std::unique_ptr<LockStore>> open_server_stores(const RedlockUrl& url, const std::string& prefix) {
  std::vector<std::unique_ptr<LockStore>> stores;
  for (const RedisUrl& server : url.servers) {
    stores.push_back(open_redis_store(server, prefix, redis::Scripting::required));
    stores.back()->facets().connections->set_kept(true);
  }
  return stores;
}

// The stores of all servers, which keep their connections for as long as this object lives.
struct ServerStores {
  ServerStores(const RedlockUrl& url, const std::string& prefix) : servers(open_server_stores(url, prefix)) {}

  // A server gets no second grace time.
  template <class Answer>
  Enough judge(const Answers<Answer>& answers) const {
    if (!is_quorate(answers)) return Enough::no;
    for (std::size_t i = 0; i < answers.size(); ++i)
      if (!answers[i] && !silent.contains(i)) return Enough::nearly;
    return Enough::yes;
  }

  Servers<LockStore> servers;
  std::set<std::size_t> silent;  // the servers that have missed a question
};

class Store final : public LockStore, History, Diagnostics, JobStore, Connections {
 public:
  Store(const RedlockUrl& url, const std::string& prefix)
      : LockStore(k_capabilities), url_(url), prefix_(prefix) {
    for (const RedisUrl& server : url_.servers) names_.push_back(redis::describe_endpoint(server));
  }

  std::string describe() const override;
  std::unique_ptr<Acquisition> acquire(Claim claim) override {
    return std::make_unique<SessionAcquisition<RedlockSession>>(session_for(std::move(claim)));
  }
  std::unique_ptr<Hold> attach(Claim claim) override { return session_for(std::move(claim)); }
  Result<LockState> inspect(const LockName& lock, Instant deadline, Interrupt interrupt) override;
  Result<std::vector<LockState>> inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                              Interrupt interrupt) override;
  Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                      Interrupt interrupt) override;
  std::vector<Result<EvictionResult>> evict(const EvictionRequest& request,
                                            std::span<const Holder> holders) override;
  Facets facets() override {
    return {.history = this, .diagnostics = this, .jobs = this, .connections = this};
  }

  bool is_kept() const override { return kept_.has_value(); }
  void set_kept(bool is_kept) override {
    kept_.reset();
    if (is_kept) kept_.emplace(url_, prefix_);
  }

  Status record(const Event& event, Instant deadline, Interrupt interrupt) override;
  Result<EventPage> events(const EventQuery& query, Instant deadline, Interrupt interrupt) override;
  Result<std::vector<GroupStatistics>> statistics(Instant deadline, Interrupt interrupt) override;
  Result<std::vector<Finding>> examine(Duration ttl, Instant deadline, Interrupt interrupt) override;
  Status check_access(const Claim& claim, Instant deadline, Interrupt interrupt) override;
  Result<StoredJobs> read_jobs(const std::string& name, Instant deadline, Interrupt interrupt) override;
  Status append_to_job(const std::string& name, const std::string& lines, Instant deadline) override {
    KLOCK_CHECK(change_jobs(
        [=](JobStore& jobs, Instant until) { return answer_of(jobs.append_to_job(name, lines, until)); },
        deadline));
    return {};
  }
  Result<bool> forget_job(const std::string& name, Instant deadline) override {
    // A single copy would bring the job back.
    return change_jobs([=](JobStore& jobs, Instant until) { return jobs.forget_job(name, until); }, deadline,
                       true);
  }
  Status pause(const LockName& lock, const ProcessInfo& who, Duration time, Instant deadline) override {
    KLOCK_CHECK(change_jobs(
        [=](JobStore& jobs, Instant until) { return answer_of(jobs.pause(lock, who, time, until)); },
        deadline));
    return {};
  }
  Result<bool> resume(const LockName& lock, Instant deadline) override {
    return change_jobs([=](JobStore& jobs, Instant until) { return jobs.resume(lock, until); }, deadline);
  }

 private:
  // Needs a majority, and returns whether any server has answered with true.
  Result<bool> change_jobs(const std::function<Result<bool>(JobStore&, Instant)>& change, Instant deadline,
                           bool needs_all = false) const;
  std::unique_ptr<RedlockSession> session_for(Claim claim) const {
    return std::make_unique<RedlockSession>(url_, prefix_, with_group(std::move(claim)));
  }

  // Runs `call(store, index, until, interrupt)` for every server, and returns the answers that come in time.
  // Errors: no majority has answered, or the call was interrupted.
  template <class Answer, class Call>
  Result<Answers<Answer>> ask(ServerStores& stores, Call call, Instant deadline, Interrupt interrupt,
                              Duration server_time = k_server_time, Duration grace = k_query_grace) const;
  // Only reads use the kept stores. A write must not queue behind a read that a slow server still owes.
  template <class Answer, class Call>
  Result<Answers<Answer>> read(Call call, Instant deadline, Interrupt interrupt) {
    const KeptConnection connection(*this);
    return ask<Answer>(*kept_, std::move(call), deadline, interrupt);
  }

  const RedlockUrl url_;
  const std::string prefix_;
  std::vector<std::string> names_;  // the servers' names, for messages
  EventMerger events_;
  std::optional<ServerStores> kept_;
};

// Returns one entry for each server: its answer, or nullopt if it was silent or has failed.
template <class Answer>
std::vector<std::optional<Answer>> values_of(Answers<Answer>&& answers) {
  std::vector<std::optional<Answer>> values;
  for (auto& answer : answers)
    if (answer && *answer)
      values.emplace_back(**std::move(answer));
    else
      values.emplace_back();
  return values;
}

Status status_of(const Result<Answers<bool>>& answers) {
  if (!answers) return Unexpected(answers.error());
  return {};
}

template <class Answer, class Call>
Result<Answers<Answer>> Store::ask(ServerStores& stores, Call call, Instant deadline, Interrupt interrupt,
                                   Duration server_time, Duration grace) const {
  const Instant until = std::min(deadline, BootClock::now() + server_time);
  bool interrupted = false;
  auto answers = stores.servers.template ask<Answer>(
      [call, until](LockStore& store, std::size_t i, Interrupt over) { return call(store, i, until, over); },
      [&](const Answers<Answer>& some) { return stores.judge(some); }, {until, grace}, interrupt,
      interrupted);
  if (interrupted) return failure(ErrorKind::unreachable, "interrupted");
  for (std::size_t i = 0; i < answers.size(); ++i)
    if (!answers[i]) stores.silent.insert(i);
  if (!is_quorate(answers)) return no_quorum_of(names_, answers);
  return answers;
}

std::string Store::describe() const {
  const RedisUrl& first = url_.servers.front();
  std::string text =
      (first.tls ? "redlocks://" : "redlock://") + (first.password.empty() ? "" : first.user + ":***@");
  for (const std::string& name : names_) text += (&name == &names_.front() ? "" : ",") + name;
  return text + (first.database == 0 ? "" : "/" + std::to_string(first.database));
}

Result<LockState> Store::inspect(const LockName& lock, Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(answers, read<LockState>([lock](LockStore& store, std::size_t, Instant until,
                                            Interrupt over) { return store.inspect(lock, until, over); },
                                     deadline, interrupt));
  return merge_states(lock, values_of(std::move(answers)));
}

Result<std::vector<LockState>> Store::inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                                   Interrupt interrupt) {
  KLOCK_TRY(answers, read<std::vector<LockState>>(
                         [locks](LockStore& store, std::size_t, Instant until, Interrupt over) {
                           return store.inspect_each(locks, until, over);
                         },
                         deadline, interrupt));
  auto by_server = values_of(std::move(answers));
  std::vector<LockState> states;
  for (std::size_t i = 0; i < locks.size(); ++i) {
    std::vector<std::optional<LockState>> seen(by_server.size());
    for (std::size_t server = 0; server < seen.size(); ++server)
      if (auto& all = by_server[server]) seen[server] = std::move((*all)[i]);
    states.push_back(merge_states(locks[i], seen));
  }
  return states;
}

Result<std::vector<LockState>> Store::list(const std::string& pattern, Instant deadline,
                                           Interrupt interrupt) {
  KLOCK_TRY(answers, read<std::vector<LockState>>(
                         [pattern](LockStore& store, std::size_t, Instant until, Interrupt over) {
                           return store.list(pattern, until, over);
                         },
                         deadline, interrupt));
  return merge_lists(values_of(std::move(answers)));
}

// A holder from inspect() can be passed to every server as it is: all servers store the same token, so its
// fingerprint is the same on each.
std::vector<Result<EvictionResult>> Store::evict(const EvictionRequest& request,
                                                 std::span<const Holder> holders) {
  return evict_each(request, holders, [&](const Holder& holder, Instant deadline) -> Result<EvictionResult> {
    const auto evict_there = [request, holder](LockStore& store, std::size_t, Instant until, Interrupt) {
      EvictionRequest own = request;
      own.timeout = until - BootClock::now();
      return store.evict(own, {&holder, 1}).front();
    };
    ServerStores stores(url_, prefix_);
    KLOCK_TRY(answers, ask<EvictionResult>(stores, evict_there, deadline, {}));
    Answers<Eviction> outcomes(answers.size());
    Answers<bool> woken(answers.size());
    for (std::size_t i = 0; i < answers.size(); ++i) {
      if (!answers[i]) continue;
      const Result<EvictionResult>& answer = *answers[i];
      outcomes[i] = answer ? Result<Eviction>(answer->outcome) : Unexpected(answer.error());
      woken[i] = answer ? answer_of(answer->woken) : Unexpected(answer.error());
    }
    return EvictionResult{*judge_eviction(outcomes),
                          is_quorate(woken) ? Status() : no_quorum_of(names_, woken)};
  });
}

Status Store::check_access(const Claim& claim, Instant deadline, Interrupt interrupt) {
  const auto check = [claim](LockStore& store, std::size_t, Instant until, Interrupt over) {
    return answer_of(store.diagnostics().check_access(claim, until, over));
  };
  return status_of(read<bool>(check, deadline, interrupt));
}

Status Store::record(const Event& event, Instant deadline, Interrupt interrupt) {
  ServerStores stores(url_, prefix_);
  const auto answers = ask<bool>(
      stores,
      [event](LockStore& store, std::size_t, Instant until, Interrupt over) {
        return answer_of(store.history().record(event, until, over));
      },
      deadline, interrupt);
  return status_of(answers);
}

Result<EventPage> Store::events(const EventQuery& query, Instant deadline, Interrupt interrupt) {
  std::vector<std::string> positions = split_positions(query.position, names_.size());
  KLOCK_TRY(answers, read<EventPage>(
                         [=](LockStore& store, std::size_t i, Instant until, Interrupt over) {
                           EventQuery own = query;
                           own.position = positions[i];
                           return store.history().events(own, until, over);
                         },
                         deadline, interrupt));
  if (query.position.empty()) events_ = {};
  bool may_be_cut = false;
  std::vector<std::optional<std::vector<Event>>> pages(names_.size());
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i] || !*answers[i]) continue;
    EventPage& page = **answers[i];
    may_be_cut |= page.may_be_cut;
    pages[i] = std::move(page.events);
    positions[i] = std::move(page.position);
  }
  return EventPage{events_.merge(pages), join_positions(positions), may_be_cut};
}

Result<std::vector<GroupStatistics>> Store::statistics(Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(answers, read<std::vector<GroupStatistics>>(
                         [](LockStore& store, std::size_t, Instant until, Interrupt over) {
                           return store.history().statistics(until, over);
                         },
                         deadline, interrupt));
  return merge_statistics(values_of(std::move(answers)));
}

Result<bool> Store::change_jobs(const std::function<Result<bool>(JobStore&, Instant)>& change,
                                Instant deadline, bool needs_all) const {
  const auto call = [change](LockStore& store, std::size_t, Instant until, Interrupt) {
    return change(*store.facets().jobs, until);
  };
  ServerStores stores(url_, prefix_);
  KLOCK_TRY(answers, ask<bool>(stores, call, deadline, {}, k_server_time, k_server_time));
  for (std::size_t i = 0; needs_all && i < answers.size(); ++i) {
    if (answers[i] && *answers[i]) continue;
    const Error error = answers[i] ? answers[i]->error() : Error{ErrorKind::unreachable, "no answer"};
    return failure(error.kind, names_[i] + ": " + error.what, "this needs every server, so repeat it later");
  }
  return count(answers, [](bool answer, std::size_t) { return answer; }).yes > 0;
}

Result<StoredJobs> Store::read_jobs(const std::string& name, Instant deadline, Interrupt interrupt) {
  const auto read_there = [name](LockStore& store, std::size_t, Instant until, Interrupt over) {
    return store.facets().jobs->read_jobs(name, until, over);
  };
  KLOCK_TRY(answers, read<StoredJobs>(read_there, deadline, interrupt));
  StoredJobs merged;
  std::map<std::string, std::vector<std::string>> copies;
  for (auto& jobs : values_of(std::move(answers))) {
    if (!jobs) continue;
    merged.now_ms = jobs->now_ms;
    for (auto& [job, text] : jobs->records) copies[job].push_back(std::move(text));
  }
  for (const auto& [job, texts] : copies) merged.records[job] = merge_job_copies(texts);
  return merged;
}

Result<std::vector<Finding>> Store::examine(Duration ttl, Instant deadline, Interrupt interrupt) {
  ServerStores stores(url_, prefix_);
  KLOCK_TRY(answers, ask<std::vector<Finding>>(
                         stores,
                         [ttl](LockStore& store, std::size_t, Instant until, Interrupt over) {
                           return store.diagnostics().examine(ttl, until, over);
                         },
                         deadline, interrupt, k_examination, k_examination));
  std::vector<redis::ServerFindings> servers;
  std::vector<std::string> missing;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (answers[i] && *answers[i])
      servers.push_back({names_[i], explain_restart(**std::move(answers[i]))});
    else
      missing.push_back(names_[i] + ": " + (answers[i] ? answers[i]->error().what : "no answer"));
  }
  explain_scripts(servers, names_.size());
  std::vector<Finding> findings = redis::merge_findings(servers);
  for (Finding& finding : judge_names(servers)) findings.push_back(std::move(finding));
  findings.push_back(judge_majority(names_.size(), missing));
  return findings;
}

}  // namespace
}  // namespace redlock

std::unique_ptr<LockStore> open_redlock_store(const RedlockUrl& url, const std::string& prefix) {
  return std::make_unique<redlock::Store>(url, prefix);
}

}  // namespace klock
