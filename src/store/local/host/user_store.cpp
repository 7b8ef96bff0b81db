// SPDX-License-Identifier: MIT
#include "store/local/host/user_store.hpp"

#include "jobs/batch_status.hpp"
#include "store/local/history/job_file.hpp"
#include "store/local/history/marks.hpp"
#include "store/local/history/pauses.hpp"
#include "store/local/history/report_files.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr off_t k_largest_visited_job_file = off_t{16} << 20;
constexpr std::size_t k_most_visited_jobs = 5 * k_most_jobs;
constexpr std::size_t k_longest_visited_name = 1024;

// Adds what a visitor does not send.
Pause completed_pause(Pause pause) {
  pause.key = k_pause_key;
  if (pause.until_wall_ms > 0) pause.expires_in = Milliseconds(pause.until_wall_ms - wall_ms());
  return pause;
}

// The locks are those of the host's own store. A read leaves out the directories that fail.
class UserDirectoriesStore final : public LockStore, MarkStore, JobStore, ReportStore {
 public:
  UserDirectoriesStore(HostDirectories& host, UserDirectories directories)
      : LockStore(host.locks().capabilities()), host_(host), directories_(std::move(directories)) {}

  std::string describe() const override { return host_.locks().describe(); }
  std::string url() const override { return host_.locks().url(); }
  std::unique_ptr<Acquisition> acquire(Claim claim) override { return host_.locks().acquire(claim); }
  std::unique_ptr<Hold> attach(Claim claim) override { return host_.locks().attach(claim); }
  Result<LockState> inspect(const LockName& lock, Instant deadline, Interrupt interrupt) override {
    KLOCK_TRY(states, inspect_each({lock}, deadline, interrupt));
    return std::move(states.front());
  }
  Result<std::vector<LockState>> inspect_each(const std::vector<LockName>& locks, Instant deadline,
                                              Interrupt interrupt) override;
  Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                      Interrupt interrupt) override {
    return host_.locks().list(pattern, deadline, interrupt);
  }
  std::vector<Result<EvictionResult>> evict(const EvictionRequest&, std::span<const Holder>) override {
    return {not_offered()};
  }
  Facets facets() override { return {.marks = this, .jobs = this, .reports = this}; }

  Result<BriefMarks> read_marks(const std::vector<MarkName>& marks, Instant, Interrupt) override {
    BriefMarks all(marks.size());
    for (const auto& found :
         read<FoundMarks>([&](auto& directory) { return find_marks(directory, marks); })) {
      BriefMarks some = by_position(found, marks.size());
      for (std::size_t i = 0; i < all.size(); ++i)
        if (some[i] && (!all[i] || all[i]->since_wall_ms < some[i]->since_wall_ms))
          all[i] = std::move(some[i]);
    }
    return all;
  }
  Status add_marks(const std::vector<NewMark>& marks, Instant, Interrupt) override {
    return write([&](auto& directory) -> Status {
      for (const auto& [claim, note] : marks)
        KLOCK_CHECK(Marks(directory).put(claim.lock.key, *claim.once, claim.who, note));
      return {};
    });
  }
  Result<bool> clear_mark(const LockName& lock, const std::string& key, Instant) override {
    return change([&](auto& directory) { return Marks(directory).clear(lock.key, key); });
  }

  Result<StoredJobs> read_jobs(const std::string& name, Instant, Interrupt) override;
  Status append_to_job(const std::string& name, const std::string& lines, Instant) override {
    return write([&](auto& directory) { return JobFile(directory, host_.prefix()).append(name, lines); });
  }
  std::vector<std::string> full_directories() override {
    const auto all =
        read<bool>([&](auto& directory) { return JobFile(directory, host_.prefix()).is_full(); });
    std::vector<std::string> paths;
    for (std::size_t i = 0; i < all.size(); ++i)
      if (all[i]) paths.push_back(directories_.present[i].path);
    return paths;
  }
  Result<bool> forget_job(const std::string& name, Instant) override {
    KLOCK_TRY(was_there,
              change([&](auto& directory) { return JobFile(directory, host_.prefix()).forget(name); }));
    for (const auto* some : {&directories_.present, &directories_.missing})
      for (const Announcement& directory : *some)
        was_there |= forget_expected_job(directory, host_.text_of_job(name));
    return was_there;
  }

  Result<std::vector<StoredReport>> read_reports(const std::vector<ReportName>& names, Instant,
                                                 Interrupt) override;
  Status remove_reports(const std::vector<ReportName>& names, Instant) override {
    return write([&](auto& directory) { return ReportFiles(directory).remove_reports(names, k_never); });
  }

  Result<std::optional<Mark>> mark(const LockName&, const std::string&, Instant) override {
    return not_offered();
  }
  Status extend_marks(const std::vector<MarkName>&, Duration, Instant, Interrupt) override {
    return not_offered();
  }
  Status scan_marks(const MarkScan& scan) override;
  Result<std::size_t> merge_marks(const std::vector<MarkOfLock>&, Instant, Interrupt) override {
    return not_offered();
  }
  Status clear_marks(const std::vector<MarkName>&, Instant) override { return not_offered(); }
  Status pause(const LockName&, const ProcessInfo&, Duration, Instant) override { return not_offered(); }
  Result<bool> resume(const LockName&, Instant) override { return not_offered(); }
  Status write_report(const ReportName&, const TextAt&, Instant, Interrupt) override { return not_offered(); }
  Result<bool> replace_report(const ReportName&, const std::string&, const std::string&, Instant,
                              Interrupt) override {
    return not_offered();
  }

 private:
  static Unexpected<Error> not_offered() {
    return failure(ErrorKind::internal, "this request is only for the user's own store");
  }

  // A directory that fails is not read again.
  template <class T>
  std::vector<T> read(const Visitor<T>& visitor) {
    std::vector<Announcement> asked = std::exchange(directories_.present, {});
    VisitResults<T> results = host_.noted(asked, read_each(asked, visitor));
    std::vector<T> all;
    for (std::size_t i = 0; i < asked.size(); ++i) {
      (results[i] ? directories_.present : directories_.missing).push_back(std::move(asked[i]));
      if (results[i]) all.push_back(*std::move(results[i]));
    }
    return all;
  }

  // Returns whether `step` has returned true for any directory.
  Result<bool> change(const Visitor<bool>& step) {
    const auto results = visit_each(directories_.present, step);
    for (std::size_t i = 0; i < results.size(); ++i)
      if (!results[i])
        return failure(ErrorKind::system,
                       "the state directory " + directories_.present[i].path + ' ' + results[i].error().what);
    return std::ranges::any_of(results, is_yes);
  }

  Status write(const std::function<Status(const StateDirectory&)>& step) {
    const auto changed = change([&](auto& directory) -> Result<bool> {
      KLOCK_CHECK(step(directory));
      return true;
    });
    return changed ? Status() : Unexpected(changed.error());
  }

  HostDirectories& host_;
  UserDirectories directories_;
};

Result<std::vector<LockState>> UserDirectoriesStore::inspect_each(const std::vector<LockName>& locks,
                                                                  Instant deadline, Interrupt interrupt) {
  const auto pauses = read<FoundAt<Pause>>([&](const StateDirectory& directory) {
    const Marks marks(directory);
    FoundAt<Pause> found;
    for (std::size_t i = 0; i < locks.size(); ++i)
      if (auto pause = marks.pause_of(locks[i].key)) found.emplace_back(i, *std::move(pause));
    return found;
  });
  KLOCK_TRY(states, host_.locks().inspect_each(locks, deadline, interrupt));
  for (std::size_t i = 0; i < locks.size(); ++i) states[i].pause = pause_of_root(locks[i], host_.prefix());
  for (const FoundAt<Pause>& found : pauses)
    for (const auto& [i, pause] : found) states.at(i).pause = completed_pause(pause);
  return states;
}

Result<StoredJobs> UserDirectoriesStore::read_jobs(const std::string& name, Instant, Interrupt) {
  using Records = std::vector<std::pair<std::string, std::string>>;
  const auto all = read<Records>([&](const StateDirectory& directory) -> Result<Records> {
    KLOCK_TRY(jobs, read_bounded_jobs(directory, host_.prefix(), name));
    return Records(jobs.records.begin(), jobs.records.end());
  });
  std::map<std::string, std::vector<std::string>> parts;
  for (const Records& records : all)
    for (const auto& [job, record] : records) parts[job].push_back(record);
  StoredJobs jobs{wall_ms()};
  for (const auto& [job, records] : parts) jobs.records[job] = merge_job_parts(records);
  return jobs;
}

Status UserDirectoriesStore::scan_marks(const MarkScan& scan) {
  using Names = std::vector<std::pair<std::string, std::string>>;
  const auto all = read<Names>([&](const StateDirectory& directory) -> Result<Names> {
    Names first;
    MarkScan for_first = scan;
    for_first.is_wanted = [&](auto& lock_key, auto& key) {
      return first.empty() && scan.is_wanted(lock_key, key);
    };
    for_first.on_marks = [&](const std::vector<MarkOfLock>& marks) -> Status {
      if (first.empty() && !marks.empty()) first.emplace_back(marks[0].lock_key, marks[0].mark.key);
      return {};
    };
    KLOCK_CHECK(Marks(directory).scan(for_first));
    return first;
  });
  if (!directories_.missing.empty())
    return failure(ErrorKind::system, "cannot read the state directory " + directories_.missing.front().path);
  std::vector<MarkOfLock> marks;
  for (const Names& names : all)
    for (const auto& [lock_key, key] : names) marks.emplace_back(MarkOfLock{lock_key, {}}).mark.key = key;
  return scan.on_marks(marks);
}

Result<std::vector<StoredReport>> UserDirectoriesStore::read_reports(const std::vector<ReportName>& names,
                                                                     Instant, Interrupt) {
  using Texts = std::vector<std::string>;
  const auto all = read<Texts>([&](const StateDirectory& directory) -> Result<Texts> {
    KLOCK_TRY(reports, ReportFiles(directory).read_reports(names, k_never, {}));
    Texts texts;
    for (StoredReport& report : reports) texts.push_back(std::move(report.text));
    return texts;
  });
  std::vector<StoredReport> reports(names.size(), {{}, wall_ms()});
  for (const Texts& texts : all)
    for (std::size_t i = 0; i < names.size(); ++i)
      reports[i].text = merge_reports(names[i], reports[i].text, texts.at(i));
  return reports;
}

}  // namespace

std::unique_ptr<LockStore> open_user_store(HostDirectories& host, UserDirectories directories) {
  return std::make_unique<UserDirectoriesStore>(host, std::move(directories));
}

Result<StoredJobs> read_bounded_jobs(const StateDirectory& directory, const std::string& prefix,
                                     const std::string& name) {
  const JobFile file(directory, prefix);
  if (file.size() > k_largest_visited_job_file)
    return failure(ErrorKind::system, "its job records are too large");
  KLOCK_TRY(jobs, file.read(name));
  if (jobs.records.size() > k_most_visited_jobs) jobs = tidied(std::move(jobs));
  if (jobs.records.size() > k_most_visited_jobs) return failure(ErrorKind::system, "it has too many jobs");
  // Root may store these names when it pauses the jobs.
  std::erase_if(jobs.records, [](const auto& job) { return job.first.size() > k_longest_visited_name; });
  return jobs;
}

Result<FoundMarks> find_marks(const StateDirectory& directory, const std::vector<MarkName>& marks) {
  KLOCK_TRY(all, Marks(directory).read(marks));
  FoundMarks found;
  for (std::size_t i = 0; i < all.size(); ++i)
    if (all[i]) found.emplace_back(i, *std::move(all[i]));
  return found;
}

}  // namespace klock
