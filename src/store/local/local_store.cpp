// SPDX-License-Identifier: MIT
#include "store/local/local_store.hpp"

#include "holder/identity.hpp"
#include "jobs/job_record.hpp"
#include "lease/name.hpp"
#include "proc/process_facts.hpp"
#include "store/local/admin/directory_doctor.hpp"
#include "store/local/admin/eviction.hpp"
#include "store/local/admin/inspect.hpp"
#include "store/local/cross_user/other_users.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "store/local/history/event_file.hpp"
#include "store/local/history/job_file.hpp"
#include "store/local/history/marks.hpp"
#include "store/local/history/pauses.hpp"
#include "store/local/history/report_files.hpp"
#include "store/local/history/statistics_file.hpp"
#include "store/local/host/host_directories.hpp"
#include "store/local/host/other_hosts.hpp"
#include "store/local/lockfile/newest_file.hpp"
#include "store/local/session/local_acquisition.hpp"
#include "store/local/session/token_hold.hpp"

#include <sys/auxv.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <map>
#include <set>

namespace klock {
namespace {

// A run or its guard logs the end of a hold just after that end. A reader of the log waits this long for the
// entry before it logs the hold as expired.
constexpr Duration k_time_to_log = std::chrono::milliseconds(250);

// Whether `pid` is a live process with the same process name as ours, and so presumably a klock. A klock logs
// the end of its hold itself, however long it is frozen.
bool is_live_klock(pid_t pid) {
  const auto process = pid > 0 ? facts_of(pid) : std::nullopt;
  return process && process->state != 'Z' &&
         process->name == facts_of(getpid()).value_or(ProcessFacts{}).name;
}

constexpr Capabilities k_capabilities{.leases = false,
                                      .host_only = true,
                                      .logs_events = false,
                                      .no_replicas = "the store of this host has no replicas"};

class LocalStore final : public LockStore, MarkStore, History, Diagnostics, NewestStore, JobStore {
 public:
  LocalStore(const std::string& directory, const StateDirectory& state, const std::string& prefix,
             const std::string& cross_user)
      : LockStore(k_capabilities),
        directory_(std::make_shared<const LockDirectory>(directory, cross_user)),
        files_(std::make_shared<const LocalFiles>(LocalFiles{Marks(state), EventFile(state), prefix})),
        item_events_(state, "events.log.items"),
        statistics_(state),
        jobs_(state, prefix),
        reports_(state) {
    if (!state.is_chosen) host_.emplace(*this, state, prefix_);
  }

  std::string describe() const override { return directory_->is_default() ? "this host" : url(); }
  std::string url() const override { return "local:" + directory_->path(); }
  std::unique_ptr<Acquisition> acquire(Claim claim) override {
    if (host_) host_->announce();
    return std::make_unique<LocalAcquisition>(local_claim(std::move(claim)));
  }
  std::unique_ptr<Hold> attach(Claim claim) override {
    return std::make_unique<TokenHold>(local_claim(std::move(claim)));
  }
  Result<LockState> inspect(const LockName& lock, Instant, Interrupt) override {
    return read_state(lock, QueueDetail::full);
  }
  Result<std::vector<LockState>> inspect_each(const std::vector<LockName>& locks, Instant,
                                              Interrupt) override;
  Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                      Interrupt interrupt) override;
  std::vector<Result<EvictionResult>> evict(const EvictionRequest& request,
                                            std::span<const Holder> holders) override {
    return evict_local(*directory_, request, holders);
  }
  Facets facets() override {
    return {this, this, this, this, this, nullptr, &reports_, host_ ? &*host_ : nullptr};
  }

  Result<std::optional<Mark>> mark(const LockName& lock, const std::string& key, Instant) override {
    return marks_.find(lock.key, key);
  }
  Result<BriefMarks> read_marks(const std::vector<MarkName>& marks, Instant, Interrupt) override {
    return marks_.read(marks);
  }
  Status prepare_marks() override {
    if (host_) KLOCK_CHECK(host_->check_place());
    return marks_.directory().try_writing();
  }
  // The take of the lock, and prepare_marks(), report what is wrong with the directories.
  Result<Fd> exclude_other_hosts(const MarkName& batch) override {
    if (!host_ || !directory_->prepare() || !host_->check_place() || !marks_.directory().prepare())
      return Fd();
    return lock_out_other_hosts(marks_.directory().state_directory(), *directory_,
                                batch.lock.key + '\n' + batch.key);
  }
  Status add_marks(const std::vector<NewMark>& marks, Instant, Interrupt) override {
    for (const auto& [claim, note] : marks) {
      KLOCK_TRY(earlier, marks_.find(claim.lock.key, claim.once->key));
      if (!earlier) KLOCK_CHECK(marks_.put(claim.lock.key, *claim.once, claim.who, note, claim.is_item));
    }
    flush_marks();
    return {};
  }
  void flush_marks() override { marks_.directory().flush(); }
  Status extend_marks(const std::vector<MarkName>& marks, Duration keep, Instant, Interrupt) override {
    return marks_.extend(marks, keep);
  }
  Status scan_marks(const MarkScan& scan) override {
    if (!host_) KLOCK_CHECK(directory_->check());
    return marks_.scan(scan);
  }
  Result<std::size_t> merge_marks(const std::vector<MarkOfLock>& marks, Instant, Interrupt) override {
    KLOCK_CHECK(host_ ? prepare_marks() : directory_->prepare());
    return marks_.merge(marks);
  }
  Result<bool> clear_mark(const LockName& lock, const std::string& key, Instant) override {
    return marks_.clear(lock.key, key);
  }
  Status clear_marks(const std::vector<MarkName>& marks, Instant) override { return marks_.clear(marks); }
  Result<std::string> raise_newest(const LockName& lock, const std::string& text, Instant,
                                   Interrupt) override {
    return raise_newest_in(*directory_, lock.key, text);
  }
  Result<std::vector<Finding>> examine(Duration, Instant, Interrupt) override {
    std::vector<Finding> findings = examine_directory(*directory_);
    if (host_) findings.push_back(host_->examine());
    if (const Status view = host_ ? host_->check_view_of_users() : Status(); !view)
      findings.push_back({Severity::warning, "users' jobs", view.error().what, view.error().hint});
    for (const auto& fault :
         {events_.examine(), statistics_.examine(), jobs_.examine(), marks_.directory().examine()})
      if (fault) findings.push_back(*fault);
    if (!directory_->cross_user().empty())
      findings.push_back(examine_cross_user_directory(directory_->cross_user()));
    return findings;
  }
  // The record of a holder has 4096 bytes at most.
  std::optional<FreeSpace> free_space() override {
    struct statvfs disk {};
    if (statvfs(directory_->path().c_str(), &disk) != 0 || disk.f_blocks == 0) return std::nullopt;
    return FreeSpace{std::uint64_t{disk.f_bavail} * disk.f_frsize,
                     std::max<std::uint64_t>(disk.f_frsize, 4096)};
  }
  Status check_access(const Claim& claim, Instant, Interrupt) override {
    return directory_->check_writable(claim.lock.key);
  }
  Result<std::vector<GroupStatistics>> statistics(Instant, Interrupt) override {
    const std::vector<Event> unlogged = log_expired({});
    KLOCK_TRY(groups, statistics_.read());
    add_to_groups(groups, unlogged);
    return groups;
  }
  Status record(const Event& event, Instant, Interrupt) override {
    if (const std::string line = job_line(event); !line.empty())
      static_cast<void>(append_lines(event.job->name, line));
    if (event.job_only) return {};
    auto logged = (event.scope == Event::Scope::statistics ? item_events_ : events_).append(event);
    if (!is_counted(event.kind) || event.scope == Event::Scope::log) return logged;
    auto counted = statistics_.add(group_of(event.lock.name, event.group), event);
    return logged ? counted : logged;
  }
  Result<EventPage> events(const EventQuery& query, Instant, Interrupt) override {
    const std::vector<Event> unlogged =
        query.find_expired ? log_expired(query.known_expired) : std::vector<Event>();
    KLOCK_TRY(page, events_.read(query));
    page.merge(unlogged);
    return page;
  }
  Result<StoredJobs> read_jobs(const std::string& name, Instant, Interrupt) override {
    return jobs_.read(name);
  }
  std::vector<std::string> full_directories() override {
    if (!jobs_.is_full()) return {};
    return {jobs_.directory()};
  }
  Status append_to_job(const std::string& name, const std::string& lines, Instant) override {
    KLOCK_CHECK(directory_->prepare());
    if (host_) host_->announce();
    return append_lines(name, lines);
  }
  void on_lost_result(const std::function<void(const std::string&, const Error&)>& tell) override {
    tell_lost_result_ = tell;
  }
  Result<bool> forget_job(const std::string& name, Instant) override {
    KLOCK_TRY(was_there, jobs_.forget(name));
    if (host_) host_->note_expectation(name, false);
    return was_there;
  }
  Status pause(const LockName& lock, const ProcessInfo& who, Duration time, Instant) override {
    KLOCK_CHECK(directory_->prepare());
    if (host_) KLOCK_CHECK(host_->check_place());
    KLOCK_CHECK(marks_.put(lock.key, {k_pause_key, time}, who));
    return host_ ? host_->spread_pause(lock, who, time) : Status();
  }
  // Our own copy goes last, so that the job shows as paused for as long as any copy is left.
  Result<bool> resume(const LockName& lock, Instant) override {
    KLOCK_TRY(was_spread, host_ ? host_->end_spread_pause(lock) : false);
    KLOCK_TRY(was_here, marks_.clear(lock.key, k_pause_key));
    return was_spread || was_here;
  }

 private:
  Status append_lines(const std::string& name, const std::string& lines) const {
    auto written = jobs_.append(name, lines);
    if (host_) host_->note_expectations(name, lines);
    const auto counts = [](const JobLine& line) { return line.has_result() || line.is_success(); };
    if (!written && written.error().kind == ErrorKind::no_room && tell_lost_result_ &&
        std::ranges::any_of(parse_job_lines(lines), counts))
      tell_lost_result_(name, written.error());
    return written;
  }
  std::shared_ptr<const LocalClaim> local_claim(Claim claim) const {
    return std::make_shared<const LocalClaim>(directory_, files_, std::move(claim));
  }
  Result<LockState> read_state(const LockName& lock, QueueDetail detail) const {
    KLOCK_TRY(state, read_holds(lock, detail));
    state.pause = binding_pause(marks_, lock, prefix_);
    return state;
  }
  Result<LockState> read_holds(const LockName& lock, QueueDetail detail) const;
  std::vector<Event> find_expired(const std::function<bool(const Event&)>& is_wanted);
  std::vector<Event> log_expired(const std::set<std::string>& known);

  const std::shared_ptr<const LockDirectory> directory_;
  const std::shared_ptr<const LocalFiles> files_;
  const Marks& marks_ = files_->marks;
  const EventFile& events_ = files_->events;
  const EventFile
      item_events_;  // has those with Event::Scope::statistics, only to find the holds that expire
  const StatisticsFile statistics_;
  const JobFile jobs_;
  ReportFiles reports_;
  const std::string& prefix_ = files_->prefix;
  std::optional<HostDirectories> host_;  // only in the default store
  std::function<void(const std::string&, const Error&)> tell_lost_result_;
};

Result<std::vector<LockState>> LocalStore::inspect_each(const std::vector<LockName>& locks, Instant,
                                                        Interrupt) {
  std::vector<LockState> states;
  for (const LockName& lock : locks) {
    KLOCK_TRY(state, read_state(lock, QueueDetail::brief));
    states.push_back(std::move(state));
  }
  return states;
}

Result<LockState> LocalStore::read_holds(const LockName& lock, QueueDetail detail) const {
  const std::string file_name = lock_file_name(lock.key);
  CrossUserLock cross_user(directory_->cross_user(), file_name);
  const auto is_complete = [&](const LockState& ours) {
    // No other hold stands beside an exclusive one, and a pool's poll has no use for its guests.
    const bool is_alone =
        ours.mode == Mode::exclusive && !ours.holders.empty() && !ours.holders.front().id.empty();
    return (detail == QueueDetail::brief && is_alone) || has_every_hold(ours, cross_user);
  };
  if (auto ours = inspect_lock(*directory_, lock, detail); ours && is_complete(*ours)) return ours;
  // Read the cross-user holds before our own file, so that a hold of ours that is just beginning is shown
  // with all its details.
  KLOCK_TRY(holds, holds_of(cross_user,
                            detail == QueueDetail::full ? OtherPrograms::named : OtherPrograms::ignored));
  KLOCK_TRY(state, inspect_lock(*directory_, lock, detail));
  add_holds(state, holds);
  if (state.occupancy == Occupancy::free && detail == QueueDetail::full) {
    collect_garbage(*directory_, file_name);
    cross_user.tidy();
  }
  return state;
}

// Returns an `expired` event for each hold that `is_wanted` accepts, that has no end in the log, that no
// longer has its lock, and whose klock process is gone.
std::vector<Event> LocalStore::find_expired(const std::function<bool(const Event&)>& is_wanted) {
  // Several hosts may share a home directory, and with it the log of the default store. So in that log, only
  // the holds of this host are judged.
  const std::string host = directory_->cross_user().empty() ? "" : describe_self({}, {}).host;
  std::map<std::string, Result<LockState>> states;  // by key
  std::vector<Event> expired;
  for (Event& hold : events_.open_holds(item_events_)) {
    if (!is_wanted(hold) || (!host.empty() && hold.who.host != host)) continue;
    if (!states.contains(hold.lock.key)) states.emplace(hold.lock.key, inspect(hold.lock, k_never, {}));
    const Result<LockState>& state = states.at(hold.lock.key);
    const auto may_be_it = [&](const Holder& holder) {
      return !holder.cooldown && (holder.id == hold.id || holder.id.empty());
    };
    if (!state || std::any_of(state->holders.begin(), state->holders.end(), may_be_it) ||
        is_live_klock(hold.who.pid))
      continue;
    // The exact end is unknown. Use the moment before the next conflicting hold began, or else the present.
    hold.wall_us = hold.wall_us != 0 ? hold.wall_us - 1 : wall_us();
    hold.kind = EventKind::expired;
    hold.waited.reset();
    hold.group = group_of(hold.lock.name, hold.who.group);
    if (hold.who.has_result) hold.result = RunResult::failed;
    expired.push_back(std::move(hold));
  }
  return expired;
}

// Logs and counts the holds that ended with no process left to log the end, except those in `known`. Returns
// the events that could not be logged.
std::vector<Event> LocalStore::log_expired(const std::set<std::string>& known) {
  std::set<std::string> gone;
  for (const Event& hold : find_expired([&](const Event& one) { return !known.contains(hold_key(one)); }))
    gone.insert(hold_key(hold));
  if (gone.empty()) return {};
  sleep_until(BootClock::now() + k_time_to_log, {});
  const Fd log_lock = events_.lock();
  std::vector<Event> unlogged;
  for (Event& hold : find_expired([&](const Event& one) { return gone.contains(hold_key(one)); })) {
    if (!log_lock || !events_.append(hold)) {
      unlogged.push_back(std::move(hold));
      continue;
    }
    static_cast<void>(statistics_.add(hold.group, hold));
    if (item_events_.exists()) static_cast<void>(item_events_.append(hold));
  }
  return unlogged;
}

// Whether the lock has an exclusive holder with a record in our directory, so that no other user can hold it.
bool is_ours_alone(const LockState& state) {
  return state.mode == Mode::exclusive && state.holders.size() == 1 && !state.holders.front().id.empty();
}

Result<std::vector<LockState>> LocalStore::list(const std::string& pattern, Instant deadline,
                                                Interrupt interrupt) {
  KLOCK_TRY(states, inspect_all(*directory_, prefix_, pattern, deadline, interrupt));
  if (pattern.empty()) collect_all_garbage(*directory_, states);
  std::map<std::string, std::size_t> listed;  // positions in `states`, by file name
  for (const LockState& state : states) listed.emplace(lock_file_name(state.lock.key), listed.size());
  for (const auto& [file_name, slots] : cross_user_locks(directory_->cross_user())) {
    if (!may_match(file_name, prefix_, pattern)) continue;
    const auto known = listed.find(file_name);
    if (known != listed.end() && is_ours_alone(states[known->second])) continue;
    CrossUserLock cross_user(directory_->cross_user(), file_name);
    if (pattern.empty()) cross_user.tidy(slots);
    const auto holds = holds_of(cross_user);
    if (!holds || holds->empty()) continue;
    if (known != listed.end()) {
      add_holds(states[known->second], *holds);
    } else if (const auto key = lock_file_key(file_name); key && key->starts_with(prefix_)) {
      const LockName lock{key->substr(prefix_.size()), *key};
      if (!matches(lock.name, pattern)) continue;
      KLOCK_TRY(state, inspect(lock, deadline, interrupt));
      if (state.occupancy != Occupancy::free) states.push_back(std::move(state));
    }
  }
  std::sort(states.begin(), states.end(),
            [](const LockState& a, const LockState& b) { return a.lock.name < b.lock.name; });
  return states;
}

}  // namespace

std::unique_ptr<LockStore> open_local_store(const std::string& directory, const std::string& prefix) {
  return open_local_store(directory, prefix, is_default_directory(directory) ? k_cross_user_directory : "");
}

std::unique_ptr<LockStore> open_local_store(const std::string& directory, const std::string& prefix,
                                            const std::string& cross_user) {
  return std::make_unique<LocalStore>(directory, directory.empty() ? default_state_directory() : directory,
                                      prefix, cross_user);
}

bool may_be_paused_by_default(const std::string& lock_key) {
  const uid_t uid = static_cast<uid_t>(getauxval(AT_EUID));  // geteuid(2) would be a further system call
  const auto has_pause = [&](const std::string& directory) {
    return Marks(StateDirectory::of_one_user(directory)).pause_of(lock_key).has_value();
  };
  return has_pause(usual_state_directory(uid)) || has_pause(account_directory(uid)) ||
         (uid != 0 && has_pause(account_directory(0)));
}

std::optional<Finding> missing_exclusion(const std::string& directory) {
  if (!is_default_directory(directory)) return std::nullopt;
  Finding finding = examine_cross_user_directory(k_cross_user_directory);
  if (finding.severity == Severity::ok) return std::nullopt;
  return finding;
}

}  // namespace klock
