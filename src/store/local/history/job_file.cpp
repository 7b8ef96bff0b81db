// SPDX-License-Identifier: MIT
#include "store/local/history/job_file.hpp"

#include "jobs/job_record.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "util/files/file_limit.hpp"
#include "util/small_file.hpp"
#include "util/text/split.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

namespace klock {
namespace {

constexpr std::string_view k_job_word = "job\t";
constexpr off_t k_tidy_step = off_t{256} << 10;
constexpr std::size_t k_largest_job_file = std::size_t{256} << 20;
constexpr char k_unknown_job[] = "(unknown)";

// A damaged file stays in use, unless it has a second name and so could be any file.
bool is_job_file(const Fd& file, off_t /*size*/) {
  struct stat info {};
  if (fstat(file.get(), &info) == 0 && info.st_nlink <= 1) return true;
  std::string start(k_job_word.size(), '\0');
  return pread(file.get(), start.data(), start.size(), 1) > 0 && start == k_job_word;
}

std::string with_job_names(const std::string& prefix, const std::string& name, const std::string& lines) {
  std::string text;
  const std::string start = '\n' + std::string(k_job_word) + prefix + '\t' + job_field(name) + '\t';
  for (const std::string& line : split_at(lines, '\n')) text.append(start).append(line);
  return text;
}

struct JobsInFile {
  std::map<std::string, StoredJobs> by_prefix;
  bool ends_in_damage = false;
};

JobsInFile read_job_file(const Fd& file) {
  JobsInFile found;
  for (const std::string& line : split_at(read_all(file.get(), k_largest_job_file), '\n')) {
    const std::size_t name_at = line.find('\t', k_job_word.size()) + 1;
    const std::size_t rest_at = name_at == 0 ? 0 : line.find('\t', name_at) + 1;
    found.ends_in_damage = !line.starts_with(k_job_word) || rest_at <= name_at + 1;
    if (found.ends_in_damage) continue;
    StoredJobs& jobs = found.by_prefix[line.substr(k_job_word.size(), name_at - 1 - k_job_word.size())];
    jobs.records[job_text(line.substr(name_at, rest_at - 1 - name_at))].append("\n").append(line, rest_at);
  }
  return found;
}

}  // namespace

JobFile::JobFile(const StateDirectory& directory, const std::string& prefix)
    : file_(directory, "statistics.jobs", "job records", is_job_file), prefix_(job_field(prefix)) {}

Status JobFile::append(const std::string& name, const std::string& lines) const {
  KLOCK_TRY(opened, file_.open(O_APPEND));
  const std::string text = with_job_names(prefix_, name, lines);
  constexpr off_t k_page = 4096;
  const bool needs_page = opened.size == 0 || opened.size % k_page + std::ssize(text) > k_page;
  if (needs_page && !has_room(opened.file)) return file_.write_failure(ENOSPC);
  lock_state_file(opened.file, LOCK_SH);
  const NoFileLimitSignal quiet;
  const ssize_t put = write(opened.file.get(), text.data(), text.size());
  if (put != std::ssize(text)) return file_.write_failure(put < 0 ? errno : ENOSPC);
  const bool is_due = lseek(opened.file.get(), 0, SEEK_CUR) % k_tidy_step < put;
  opened.file.reset();
  if (is_due) static_cast<void>(rewrite_without({}));
  return {};
}

Result<StoredJobs> JobFile::read(const std::string& name) const {
  const Fd file(open(file_.path().c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY | O_NONBLOCK));
  if (!file && errno != ENOENT) return path_failure("cannot read the job records", file_.path(), errno);
  if (file) lock_state_file(file, LOCK_SH);
  JobsInFile found = read_job_file(file);
  StoredJobs jobs = std::move(found.by_prefix[prefix_]);
  jobs.now_ms = wall_ms();
  if (found.ends_in_damage) jobs.records.emplace(k_unknown_job, "");
  if (!name.empty()) std::erase_if(jobs.records, [&](const auto& job) { return job.first != name; });
  return jobs;
}

off_t JobFile::size() const {
  struct stat info {};
  return lstat(file_.path().c_str(), &info) == 0 ? info.st_size : 0;
}

Result<bool> JobFile::forget(const std::string& name) const {
  if (access(file_.path().c_str(), F_OK) != 0 && errno == ENOENT) return false;
  return rewrite_without(name);
}

// The file is rewritten in place, as a user cannot replace another user's file in a sticky directory. A death
// before the truncation leaves the newest lines twice, which does no harm.
Result<bool> JobFile::rewrite_without(const std::string& name) const {
  KLOCK_TRY(opened, file_.open(0));
  const Fd& file = opened.file;
  if (!lock_state_file(file, LOCK_EX))
    return path_failure("cannot lock the job records", file_.path(), errno);
  JobsInFile found = read_job_file(file);
  const off_t end = lseek(file.get(), 0, SEEK_CUR);
  if (end < lseek(file.get(), 0, SEEK_END))
    return path_failure("cannot read the job records", file_.path(), EIO);
  const bool was_there =
      found.by_prefix[prefix_].records.erase(name) > 0 || (found.ends_in_damage && name == k_unknown_job);
  std::string text;
  for (auto& [prefix, jobs] : found.by_prefix) {
    jobs.now_ms = wall_ms();
    for (const auto& [job, lines] : tidied(std::move(jobs)).records)
      text += with_job_names(prefix, job, lines);
  }
  // Runs that have lost patience have appended all the same.
  text += read_all(file.get(), k_largest_job_file) + '\n';
  const NoFileLimitSignal quiet;
  if (pwrite(file.get(), text.data(), text.size(), 0) != std::ssize(text) ||
      ftruncate(file.get(), std::ssize(text)) != 0)
    return path_failure("cannot write the job records", file_.path(), errno);
  return was_there;
}

}  // namespace klock
