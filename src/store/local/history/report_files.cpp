// SPDX-License-Identifier: MIT
#include "store/local/history/report_files.hpp"

#include "store/local/directory/incremental_gc.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "store/local/history/state_file.hpp"
#include "util/files/file_limit.hpp"
#include "util/small_file.hpp"
#include "util/text/digest.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

namespace klock {
namespace {

constexpr std::string_view k_report_suffix = ".report";
constexpr std::size_t k_longest_report_stem = 200;

// A damaged file stays in use, unless it has a second name and so could be any file.
bool is_report_file(const Fd& file, off_t /*size*/) {
  struct stat info {};
  return fstat(file.get(), &info) == 0 && info.st_nlink <= 1;
}

StateFile file_of_report(const StateDirectory& directory, const ReportName& name) {
  std::string stem = lock_file_name(name.batch.key);
  stem.resize(stem.rfind('.'));
  if (stem.size() > k_longest_report_stem)
    stem = stem.substr(0, k_longest_report_stem) + '~' + sha256_hex(name.batch.key).substr(0, 32);
  return {directory, (stem + '~' + name.place).append(k_report_suffix).c_str(), "report", is_report_file};
}

// nullopt: the file is no report.
std::optional<Milliseconds> life_of_report_file(std::string_view name) {
  if (!name.ends_with(k_report_suffix) || name.find('~') == name.npos) return std::nullopt;
  name.remove_suffix(k_report_suffix.size());
  return report_life(name.substr(name.rfind('~') + 1));
}

void remove_old_reports(const std::string& directory) {
  const auto remove_if_old = [&](const std::string& name) {
    const std::string path = directory + '/' + name;
    struct stat info {};
    return lstat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode) &&
           info.st_mtime < (wall_ms() - life_of_report_file(name)->count()) / 1000 &&
           unlink(path.c_str()) == 0;
  };
  collect_some_garbage(
      directory, [](std::string_view name) { return life_of_report_file(name).has_value(); }, remove_if_old);
}

Result<Fd> lock_for_writing(const StateFile& place) {
  remove_old_reports(place.path().substr(0, place.path().rfind('/')));
  KLOCK_TRY(opened, place.open(0));
  if (!lock_state_file(opened.file, LOCK_EX))
    return path_failure("cannot lock the report", place.path(), errno);
  return std::move(opened.file);
}

Status rewrite_report(const StateFile& place, const Fd& file, const std::string& text) {
  if (!has_room(file)) return place.write_failure(ENOSPC);
  const NoFileLimitSignal quiet;
  // A writer that dies in between leaves no mixture of two reports.
  const ssize_t put = ftruncate(file.get(), 0) == 0 ? pwrite(file.get(), text.data(), text.size(), 0) : -1;
  if (put != std::ssize(text)) return place.write_failure(put < 0 ? errno : ENOSPC);
  return {};
}

}  // namespace

Result<std::vector<StoredReport>> ReportFiles::read_reports(const std::vector<ReportName>& names, Instant,
                                                            Interrupt) {
  std::vector<StoredReport> reports;
  for (const ReportName& name : names) {
    const Fd file(open(file_of_report(directory_, name).path().c_str(),
                       O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY | O_NONBLOCK));
    if (file) lock_state_file(file, LOCK_SH);
    reports.push_back({read_all(file.get(), k_largest_report), wall_ms()});
  }
  return reports;
}

Status ReportFiles::write_report(const ReportName& name, const TextAt& text_at, Instant, Interrupt) {
  const StateFile place = file_of_report(directory_, name);
  KLOCK_TRY(file, lock_for_writing(place));
  return rewrite_report(place, file, text_at(wall_ms()));
}

Result<bool> ReportFiles::replace_report(const ReportName& name, const std::string& before,
                                         const std::string& after, Instant deadline, Interrupt) {
  const StateFile place = file_of_report(directory_, name);
  KLOCK_TRY(file, lock_for_writing(place));
  struct stat info {};
  const bool is_removed = fstat(file.get(), &info) == 0 && info.st_nlink == 0;
  if (is_removed || read_all(file.get(), k_largest_report) != before) return false;
  KLOCK_CHECK(rewrite_report(place, file, after));
  fdatasync(file.get());
  // In a sticky directory, another user's file stays, but is empty.
  if (after.empty()) static_cast<void>(remove_reports({name}, deadline));
  return true;
}

Status ReportFiles::remove_reports(const std::vector<ReportName>& names, Instant) {
  Status outcome;
  for (const ReportName& name : names)
    if (const std::string path = file_of_report(directory_, name).path();
        unlink(path.c_str()) != 0 && errno != ENOENT)
      outcome = path_failure("cannot remove the report", path, errno);
  return outcome;
}

}  // namespace klock
