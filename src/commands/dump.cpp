// SPDX-License-Identifier: MIT
// `klock dump`: prints what the store remembers, in the format of jobs/dump_format.hpp.
#include "app/jobs/job_lookup.hpp"
#include "app/users/user_contexts.hpp"
#include "commands/commands.hpp"
#include "jobs/dump_format.hpp"
#include "output/escape.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"
#include "util/text/join.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

constexpr std::size_t k_dump_bytes_per_write = std::size_t{64} << 10;
// Enough for the records of all jobs, or the locks of a batch, over 1 Mbit/s.
constexpr Duration k_time_for_lists = std::chrono::minutes(1);

// The ids of the runs that have died without an end.
std::set<std::string> dead_runs(const std::vector<JobStatus>& jobs) {
  std::set<std::string> ids;
  for (const JobStatus& job : jobs)
    for (const JobRun& run : job.runs)
      if (!run.held) ids.insert(run.id);
  return ids;
}

// A restore may end at any line. So a job comes after its pause, and a witness after all marks: neither may
// end a refusal of app/moves/move_check.hpp too early.
class Dump {
 public:
  Dump(const DumpRequest& request, Context& context, std::optional<LockName> only)
      : request_(request), context_(context), only_(std::move(only)) {}

  Result<int> print() {
    tell_of_other_users();
    if (marks_ != nullptr) KLOCK_CHECK(add_marks(false));
    if (marks_ != nullptr) allow_time_for_lists();
    KLOCK_CHECK(add_holds());
    allow_time_for_lists();
    KLOCK_CHECK(add_jobs_with_pauses());
    if (has_witnesses_) KLOCK_CHECK(add_marks(true));
    KLOCK_CHECK(write_stdout(text_ + last_line_of_dump(entries_)));
    return status_;
  }

 private:
  void tell_of_other_users() const {
    if (geteuid() != 0) return;
    tell_of_hidden_users(context_, "dump", check_view_of_users(context_));
    const UserContexts users(context_, [this](const std::string& name) { return is_wanted_name(name); });
    std::vector<std::string> names;
    for (const Context& other : users.others()) names.push_back(user_of(other));
    if (!names.empty())
      context_.tell("dump", "warning: it leaves out the jobs of other users: " + join(names, ", "),
                    "make a dump as each of them too");
  }

  // A store cannot be asked for its locks or its jobs in parts. Call it only once the store has answered, so
  // that a silent one still costs no more than --store-timeout.
  void allow_time_for_lists() { context_.settings.store_timeout.value = timeout_ + k_time_for_lists; }

  // Whether a pattern matches `name`, or a name of which that may be an item.
  bool is_wanted_name(const std::string& name) const {
    if (only_) return name == only_->name;
    for (std::size_t end = name.size(); end != name.npos && end > 0; end = name.rfind(':', end - 1))
      if (matches_(name.substr(0, end))) return true;
    return false;
  }
  bool is_wanted_key(const std::string& key) const {
    return only_ ? key == only_->key : key.starts_with(prefix_) && is_wanted_name(key.substr(prefix_.size()));
  }
  LockName lock_of(const std::string& key) const { return {only_ ? only_->name : "", key}; }

  Status add(const DumpEntry& entry) {
    ++entries_;
    text_ += dump_line(entry, prefix_);
    return text_.size() < k_dump_bytes_per_write ? Status() : write_stdout(std::exchange(text_, {}));
  }

  Status add_jobs_with_pauses() {
    // The records come first, so that a run that is open there and not dead in `jobs` has had its hold.
    KLOCK_TRY(stored, store_.facets().jobs->read_jobs({}, context_.deadline(), {}));
    KLOCK_TRY(jobs, read_jobs(context_, [this](const std::string& name) { return is_wanted_name(name); }));
    KLOCK_CHECK(add_unscanned_pauses(jobs));
    KLOCK_CHECK(add_pauses_of_root(jobs));
    return add_jobs(tidied(std::move(stored)), dead_runs(jobs));
  }

  Status add_holds() {
    KLOCK_TRY(states, only_ ? store_.inspect_each({*only_}, context_.deadline(), {})
                            : store_.list({}, context_.deadline(), {}));
    for (const LockState& state : states)
      for (const Holder& holder : state.holders)
        if ((holder.cooldown || holder.who.maintenance) && !holder.shares && holder.expires_in &&
            is_wanted_key(state.lock.key))
          KLOCK_CHECK(add(
              DumpedHold{state.lock, holder.who, wall_ms() + holder.expires_in->count(), holder.cooldown}));
    return {};
  }

  // There may be a witness for each mark, too many to keep until the end. So they get a scan of their own.
  Status add_marks(bool are_witnesses) {
    const auto is_wanted = [&](const std::string& lock_key, const std::string& key) {
      const MarkKind kind = parse_mark_key(key).kind;
      if (kind == MarkKind::other || !is_wanted_key(lock_key)) return false;
      const bool is_late = is_witness_or_waiver(kind);
      has_witnesses_ |= is_late;
      return is_late == are_witnesses;
    };
    const auto on_marks = [&](std::vector<MarkOfLock>& marks) -> Status {
      for (MarkOfLock& one : marks) {
        Mark& mark = one.mark;
        MarkKey key = parse_mark_key(mark.key);
        // The first scan may have missed the marks of a younger witness.
        if (key.kind == MarkKind::witness &&
            (mark.since_wall_ms > begun_ms_ || Witness::id_in(mark.note).empty()))
          continue;
        mark.key = std::move(key.key);
        KLOCK_CHECK(add(DumpedMark{key.kind, lock_of(one.lock_key), std::move(mark)}));
      }
      return {};
    };
    const auto on_cut_name = [&](const std::string& stored) {
      if (are_witnesses) return;
      context_.tell(
          "dump",
          "a mark is left out, as the store has only the start of its name: " + escape_text(stored, 2000),
          "set it by hand after the restore");
      status_ = k_exit_no;
    };
    return marks_->scan_marks({only_ ? only_->key : prefix_, is_wanted, on_marks, on_cut_name, timeout_});
  }

  // A scan misses the pauses outside the prefix, and some stores have no marks to scan.
  Status add_unscanned_pauses(const std::vector<JobStatus>& jobs) {
    for (const JobStatus& job : jobs) {
      const bool is_scanned = marks_ != nullptr && is_wanted_key(job.lock.key);
      if (!job.pause || is_scanned || (only_ && job.lock.key != only_->key)) continue;
      // In the default store, the job's pause may be another user's.
      KLOCK_TRY(pause, marks_ ? read_pause(*marks_, job.lock, context_.deadline()) : job.pause);
      if (pause && !pause->binds_all_users) KLOCK_CHECK(add_pause(job.lock, *std::move(pause)));
    }
    return {};
  }

  // Once another store has the record of a job, nothing else would keep it from starting there. A --job obeys
  // the pause of its lock too.
  Status add_pauses_of_root(const std::vector<JobStatus>& jobs) {
    const HostStore* const host = store_.facets().host;
    if (host == nullptr) return {};
    std::map<std::string, LockName> locks;
    for (const JobStatus& job : jobs) {
      locks.emplace(job.lock.key, job.lock);
      for (const JobRun& run : job.runs)
        locks.emplace(run.key, LockName{plain_name(prefix_, run.key).value_or(job.lock.name), run.key});
    }
    for (const auto& [key, lock] : locks)
      if (auto pause = host->binding_pause_of_root(lock)) KLOCK_CHECK(add_pause(lock, *std::move(pause)));
    return {};
  }

  Status add_pause(const LockName& lock, Pause pause) {
    if (pause.until_wall_ms == 0)
      pause.until_wall_ms = wall_ms() + pause.expires_in.value_or(k_life_of_endless_mark).count();
    return add(DumpedMark{MarkKind::pause, lock, std::move(pause)});
  }

  Status add_reports(DumpedJob& job) const {
    ReportStore* const reports = store_.facets().reports;
    if (reports == nullptr) return {};
    const LockName batch{job.name, prefix_ + job.name};
    KLOCK_TRY(stored, reports->read_reports({{batch, k_dumped_reports[0]}, {batch, k_dumped_reports[1]}},
                                            context_.deadline(), {}));
    for (std::size_t i = 0; i < stored.size(); ++i) {
      auto report = parse_report(stored[i].text, batch);
      if (!report) continue;
      for (ItemFailure& failure : report->failures)
        if (!with_output_) failure.output.clear();
      job.reports.at(i) = report_text(*report, batch, 0);
    }
    return {};
  }

  Status add_jobs(const StoredJobs& stored, const std::set<std::string>& dead) {
    for (const auto& [name, text] : stored.records) {
      if (!is_stored_word(name) || !is_wanted_name(name)) continue;
      std::set<std::string> running;
      for (const JobRun& run : parse_job(text).open)
        if (!dead.contains(run.id)) running.insert(run.id);
      DumpedJob job{name, record_for_dump(text, running, with_output_)};
      if (job.record.empty()) continue;
      KLOCK_CHECK(add_reports(job));
      KLOCK_CHECK(add(job));
    }
    return {};
  }

  const DumpRequest& request_;
  Context& context_;
  const Duration timeout_ = context_.settings.store_timeout.value;
  const std::optional<LockName> only_;  // with --key
  LockStore& store_ = *context_.store;
  MarkStore* const marks_ = store_.facets().marks;
  const std::string& prefix_ = context_.settings.prefix.value;
  const bool with_output_ = context_.settings.record_output.value;
  const JobFilter matches_ = jobs_matcher(request_.patterns);
  const std::int64_t begun_ms_ = wall_ms();
  std::string text_ = first_line_of_dump();  // not yet written
  std::size_t entries_ = 0;
  bool has_witnesses_ = false;
  int status_ = k_exit_ok;
};

Result<int> print_dump(const DumpRequest& request, Context& context) {
  std::optional<LockName> only;
  if (request.key) {
    KLOCK_TRY(lock, make_lock_name(context.settings.prefix.value, request.patterns.front(), request.key));
    only = std::move(lock);
  }
  const KeptConnection connection(*context.store);
  return Dump(request, context, std::move(only)).print();
}

}  // namespace

int dump(const DumpRequest& request) {
  auto context = open_context(request.flags, "dump");
  if (!context) return report_failure(request.flags, "dump", context.error());
  const auto status = print_dump(request, *context);
  return status ? *status : context->fail("dump", status.error());
}

}  // namespace klock
