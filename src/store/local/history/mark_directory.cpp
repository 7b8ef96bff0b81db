// SPDX-License-Identifier: MIT
#include "store/local/history/mark_directory.hpp"

#include "store/local/directory/access.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "util/fd.hpp"
#include "util/files/file_limit.hpp"
#include "util/text/shell_word.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

namespace klock {
namespace {

// The advice if the state directory is another user's, usually because sudo has kept the caller's HOME. It
// does not suggest removing the directory, which would destroy that user's marks.
constexpr char k_not_our_home[] = "set HOME to your own (sudo -H); if it is your own, rename that directory";

constexpr std::string_view k_mark_suffix = ".once";
constexpr char k_temporary_mark_prefix[] = ".mark-";
constexpr int k_sticky_places = 64;

}  // namespace

MarkDirectory::MarkDirectory(const StateDirectory& directory)
    : state_directory_(directory.path),
      path_(directory.path),
      is_lock_directory_(directory.is_chosen),
      is_announced_(directory.announced.has_value()) {
  if (!is_lock_directory_ && !path_.empty()) path_ += "/once";
}

std::string MarkDirectory::place(const std::string& lock_key, const std::string& once_key, int number) const {
  const std::string both = lock_key + '\n' + once_key;  // no lock name contains a newline
  std::string name = lock_file_name(number == 0 ? both : both + '\n' + std::to_string(number));
  name.resize(name.rfind('.'));
  return path_ + "/" + name.append(k_mark_suffix);
}

// In a sticky directory nobody can replace another user's mark, not even an expired one.
Result<int> MarkDirectory::count_places() const {
  if (path_.empty()) return no_state_directory();
  struct stat info {};
  return stat(path_.c_str(), &info) == 0 && (info.st_mode & S_ISVTX) != 0 ? k_sticky_places : 1;
}

Result<std::vector<std::string>> MarkDirectory::places(const std::string& lock_key,
                                                       const std::string& once_key) const {
  KLOCK_TRY(count, count_places());
  std::vector<std::string> paths;
  for (int number = 0; number < count; ++number) paths.push_back(place(lock_key, once_key, number));
  return paths;
}

// The writer of a temporary file may have been killed.
bool MarkDirectory::is_mark(std::string_view name) {
  return name.starts_with(k_temporary_mark_prefix) ||
         (name.ends_with(k_mark_suffix) && name.find_first_of("%~") != std::string_view::npos);
}

std::optional<std::pair<std::string, std::string>> MarkDirectory::keys_in_name(std::string_view name) {
  const auto both = lock_file_key(std::string(name.substr(0, name.size() - k_mark_suffix.size())) + ".lock");
  const std::size_t end = both ? both->find('\n') : std::string::npos;
  if (end == std::string::npos) return std::nullopt;
  return std::pair(both->substr(0, end), both->substr(end + 1, both->find('\n', end + 1) - end - 1));
}

bool MarkDirectory::may_be_mark_of(std::string_view name, const std::string& start) {
  if (!name.ends_with(k_mark_suffix) || !is_mark(name)) return false;
  const std::string encoded = lock_file_name(start);
  return name.starts_with(
      std::string_view(encoded).substr(0, std::min(encoded.find('~'), encoded.rfind('.'))));
}

Status MarkDirectory::check_absence() const {
  if (!is_announced_ || access(state_directory_.c_str(), F_OK) == 0) return {};
  return failure(ErrorKind::refused, "the state directory " + state_directory_ + " is gone",
                 "mount or create it");
}

std::string MarkDirectory::temporary_path() const {
  return path_ + "/" + k_temporary_mark_prefix + "XXXXXX";
}

// The one byte finds a full disk. Nothing is flushed, since that would slow down a short batch.
Status MarkDirectory::try_writing() const {
  KLOCK_CHECK(places({}, {}));
  KLOCK_CHECK(prepare());
  std::string temporary = temporary_path();
  const Fd file(mkostemp(temporary.data(), O_CLOEXEC));
  if (file) unlink(temporary.c_str());
  const NoFileLimitSignal quiet;
  if (!file || write(file.get(), "\n", 1) != 1) return path_failure("cannot write a mark into", path_, errno);
  return {};
}

// The new directory is private, because the file names reveal lock names and keys.
Status MarkDirectory::prepare() const {
  if (is_lock_directory_) return {};
  struct stat info {};
  if (!make_private_directories(state_directory_) || !make_directory(path_, 0700) ||
      lstat(path_.c_str(), &info) != 0)
    return path_failure("cannot create the directory of marks", path_, errno);
  if (!is_trusted(info))
    return failure(ErrorKind::refused, path_ + " belongs to another user", k_not_our_home);
  return {};
}

void MarkDirectory::flush() const {
  const Fd above(open(path_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (above) fsync(above.get());
}

std::optional<Finding> MarkDirectory::examine() const {
  if (is_lock_directory_) return std::nullopt;
  for (const std::string& path : {state_directory_, path_}) {
    struct stat info {};
    if (stat(path.c_str(), &info) != 0) break;
    if (!is_trusted(info))
      return Finding{Severity::warning, "marks", path + " belongs to another user", k_not_our_home};
    if ((info.st_mode & (S_IWGRP | S_IWOTH)) != 0)
      return Finding{Severity::warning, "marks",
                     "others can write to " + path + ", and so remove marks of --once",
                     "chmod 700 " + shell_word(path)};
  }
  return std::nullopt;
}

}  // namespace klock
