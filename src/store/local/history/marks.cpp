// SPDX-License-Identifier: MIT
#include "store/local/history/marks.hpp"

#include "store/local/directory/cross_user_directory.hpp"
#include "store/local/directory/incremental_gc.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "store/local/history/mark_file.hpp"
#include "util/clock.hpp"
#include "util/files/directory.hpp"
#include "util/files/file_limit.hpp"
#include "util/small_file.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

namespace klock {
namespace {

// Renames the file `from` to the first of `places` that we may replace. Returns 0 or an errno.
int move_mark(const std::string& from, const std::vector<std::string>& places) {
  for (const std::string& place : places) {
    if (rename(from.c_str(), place.c_str()) == 0) return 0;
    if (errno != EPERM) break;
  }
  return errno;
}

}  // namespace

Result<std::optional<Mark>> Marks::find_at(const std::string& path, const std::string& once_key) const {
  KLOCK_TRY(entry, read_mark_file(path, MarkDetail::full, directory_.is_lock_directory()));
  const std::int64_t now = wall_ms();
  if (!entry || !entry->counts_at(now)) return std::nullopt;
  if (!entry->is_json) return Mark{once_key, {}, 0, std::nullopt};
  entry->mark->until_wall_ms = entry->until_ms;
  entry->mark->expires_in = Milliseconds(entry->until_ms - now);
  return std::move(entry->mark);
}

Result<std::optional<Mark>> Marks::find(const std::string& lock_key, const std::string& once_key) const {
  KLOCK_TRY(paths, directory_.places(lock_key, once_key));
  for (const std::string& path : paths)
    if (auto found = find_at(path, once_key); !found || *found) return found;
  return std::nullopt;
}

Result<BriefMarks> Marks::read(const std::vector<MarkName>& marks) const {
  KLOCK_TRY(count, marks.empty() ? 0 : directory_.count_places());
  BriefMarks marked(marks.size());
  for (std::size_t i = 0; i < marks.size(); ++i)
    for (int number = 0; number < count && !marked[i]; ++number) {
      const auto& [lock, key] = marks[i];
      KLOCK_TRY(entry, read_mark_file(directory_.place(lock.key, key, number), MarkDetail::none,
                                      directory_.is_lock_directory()));
      if (entry && entry->counts_at(wall_ms())) marked[i] = std::move(entry->brief);
    }
  return marked;
}

// Every run asks. put() fills the places in order, and an unused first place ends the search.
std::optional<Pause> Marks::pause_of(const std::string& lock_key) const {
  if (directory_.path().empty() || access(directory_.place(lock_key, k_pause_key, 0).c_str(), F_OK) != 0)
    return std::nullopt;
  return find(lock_key, k_pause_key).value_or(std::nullopt);
}

void Marks::copy_from(const Marks& source) const {
  for (const std::string& name :
       names_in(Fd(open(source.directory_.path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)))) {
    const std::string text = read_small_file(source.directory_.path() + '/' + name, k_largest_mark);
    if (text.empty() || !directory_.prepare()) continue;
    const std::string path = directory_.path() + '/' + name;
    const Fd file(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    // A part of a mark would count for ever.
    if (file && fill_mark(file, text, {}, {}) != 0) unlink(path.c_str());
  }
}

Status Marks::put(const std::string& lock_key, const Once& once, const ProcessInfo& who, const MarkNote& note,
                  bool is_item) const {
  KLOCK_CHECK(directory_.count_places());
  KLOCK_CHECK(directory_.prepare());
  collect_garbage(is_item);
  KLOCK_CHECK(write(lock_key, once, mark_text(lock_key, once, who, note, wall_ms()), is_item));
  if (!is_item) directory_.flush();
  return {};
}

// The mark is written to a temporary file and then renamed, so a crash never leaves half a mark.
Status Marks::write(const std::string& lock_key, const Once& once, const std::string& text, bool is_item,
                    bool is_new) const {
  KLOCK_TRY(paths, directory_.places(lock_key, once.key));
  // In a chosen lock directory all may read the mark, as users who share the locks must see which work is
  // done. In the state directory the mark is private, as it reveals as much as the log.
  const Access access =
      directory_.is_lock_directory() ? Access{0644, access_in(directory_.path()).owner} : Access{};
  std::string temporary = directory_.temporary_path();
  const Fd file(mkostemp(temporary.data(), O_CLOEXEC));
  if (!file) return path_failure("cannot write the mark", paths.front(), errno);
  int error = fill_mark(file, text, access, directory_.is_lock_directory() ? once.keep : Duration(), is_item);
  // A run may have set the mark since the caller has missed it. NFS lacks this kind of rename.
  if (error == 0 && is_new &&
      renameat2(AT_FDCWD, temporary.c_str(), AT_FDCWD, paths.front().c_str(), RENAME_NOREPLACE) == 0)
    return {};
  if (error == 0 && is_new && find(lock_key, once.key).value_or(std::nullopt)) {
    unlink(temporary.c_str());
    return {};
  }
  if (error == 0) error = move_mark(temporary, paths);
  if (error != 0) {
    unlink(temporary.c_str());
    return path_failure("cannot write the mark", paths.front(), error);
  }
  return {};
}

Result<std::size_t> Marks::merge(const std::vector<MarkOfLock>& marks) const {
  std::size_t added = 0;
  for (const auto& [lock_key, given, replaces] : marks) {
    KLOCK_TRY(old, find(lock_key, given.key));
    const std::int64_t old_until_ms = old ? old->until_wall_ms : 0;
    // A damaged mark has no end.
    if (old && !replaces && (!old->expires_in || old_until_ms + k_same_expiry.count() >= given.until_wall_ms))
      continue;
    const Mark& mark = old && !replaces ? *old : given;
    const Milliseconds rest(std::max(old_until_ms, given.until_wall_ms) - wall_ms());
    const Once once{given.key, rest, {}, mark.is_fixed};
    KLOCK_CHECK(write(lock_key, once, mark_text(lock_key, once, mark.who, mark.note, mark.since_wall_ms),
                      true, !old));
    if (!old) ++added;
  }
  directory_.flush();
  return added;
}

// The name of the file is exact, and spares the reading of marks that are not wanted. The text has the keys
// of a name that is cut.
Result<std::optional<MarkOfLock>> Marks::scan_file(const std::string& name, const MarkScan& scan) const {
  const auto is_wanted = [&](const auto& keys) {
    return keys.first.starts_with(scan.start) && scan.is_wanted(keys.first, keys.second);
  };
  auto keys = MarkDirectory::keys_in_name(name);
  if (keys && !is_wanted(*keys)) return std::nullopt;
  const std::string path = directory_.path() + '/' + name;
  KLOCK_TRY(entry, read_mark_file(path, MarkDetail::full, directory_.is_lock_directory()));
  if (!entry || !entry->counts_at(wall_ms())) return std::nullopt;
  if (!keys) {
    KLOCK_TRY(places, directory_.places(entry->lock_key, entry->mark->key));
    const bool is_whole = std::ranges::count(places, path) > 0;
    if (!is_whole) scan.on_cut_name(path);
    keys = {entry->lock_key, entry->mark->key};
    if (!is_whole || !is_wanted(*keys)) return std::nullopt;
  }
  entry->mark->key = keys->second;
  entry->mark->until_wall_ms = entry->is_json ? entry->until_ms : wall_ms() + k_life_of_endless_mark.count();
  return MarkOfLock{keys->first, *std::move(entry->mark)};
}

Status Marks::scan(const MarkScan& scan) const {
  KLOCK_CHECK(directory_.count_places());
  const Directory entries = open_directory(directory_.path());
  if (!entries && errno == ENOENT) return directory_.check_absence();
  std::vector<MarkOfLock> marks;
  while (entries) {
    errno = 0;
    const dirent* const entry = readdir(entries.get());
    if (entry == nullptr) break;
    if (!MarkDirectory::may_be_mark_of(entry->d_name, scan.start)) continue;
    KLOCK_TRY(mark, scan_file(entry->d_name, scan));
    if (mark) marks.push_back(*std::move(mark));
    if (marks.size() < k_marks_per_part) continue;
    KLOCK_CHECK(scan.on_marks(marks));
    marks.clear();
  }
  if (errno != 0) return path_failure("cannot list the marks in", directory_.path(), errno);
  return scan.on_marks(marks);
}

// The file is changed in place, as a rename could bring back a mark that was cleared meanwhile. A reader
// that meets half a change sees a damaged mark, which counts too.
Status Marks::extend_at(const std::string& path, Duration keep) const {
  const Fd file(open(path.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  if (!file)
    return errno == ENOENT || errno == EACCES ? Status()
                                              : path_failure("cannot extend the mark", path, errno);
  KLOCK_TRY(entry, read_mark_file(path, MarkDetail::full, directory_.is_lock_directory()));
  if (!entry || !entry->is_json || !entry->counts_at(wall_ms()) || entry->mark->is_fixed) return {};
  const Mark& old = *entry->mark;
  const std::string text = mark_text(entry->lock_key, {old.key, keep}, old.who, old.note, old.since_wall_ms);
  const NoFileLimitSignal quiet;
  const auto size = static_cast<ssize_t>(text.size());
  if (::write(file.get(), text.data(), text.size()) != size || ftruncate(file.get(), size) != 0)
    return path_failure("cannot extend the mark", path, errno);
  if (directory_.is_lock_directory()) date_file(file.get(), date_after(keep));
  return {};
}

Status Marks::extend(const std::vector<MarkName>& marks, Duration keep) const {
  KLOCK_TRY(count, directory_.count_places());
  for (const auto& [lock, key] : marks)
    for (int number = 0; number < count; ++number) {
      const std::string path = directory_.place(lock.key, key, number);
      KLOCK_TRY(entry, read_mark_file(path, MarkDetail::none, directory_.is_lock_directory()));
      if (!entry || !entry->counts_at(wall_ms())) continue;
      if (Milliseconds(entry->until_ms - wall_ms()) < k_mark_due) KLOCK_CHECK(extend_at(path, keep));
      break;
    }
  return {};
}

Result<bool> Marks::clear(const std::string& lock_key, const std::string& once_key) const {
  KLOCK_TRY(paths, directory_.places(lock_key, once_key));
  bool any = false;
  for (const std::string& path : paths) {
    KLOCK_TRY(found, find_at(path, once_key));
    if (!found) continue;
    if (unlink(path.c_str()) != 0 && errno != ENOENT)
      return path_failure("cannot remove the mark", path, errno);
    any = true;
  }
  return any;
}

Status Marks::clear(const std::vector<MarkName>& marks) const {
  KLOCK_TRY(count, marks.empty() ? 0 : directory_.count_places());
  for (const auto& [lock, key] : marks)
    // In a sticky directory, another user's expired mark is no error.
    if (count > 1)
      KLOCK_CHECK(clear(lock.key, key));
    else if (const std::string path = directory_.place(lock.key, key, 0);
             unlink(path.c_str()) != 0 && errno != ENOENT)
      return path_failure("cannot remove the mark", path, errno);
  directory_.flush();
  return {};
}

void Marks::collect_garbage(bool is_item) const {
  const auto remove_if_expired = [&](const std::string& name) {
    const std::string file = directory_.path() + "/" + name;
    const auto entry = read_mark_file(file, MarkDetail::none, true).value_or(std::nullopt);
    if (!entry || !entry->mark) return false;
    // pause_of() finds a later place only through the first.
    if (entry->mark->key == k_pause_key && pause_of(entry->lock_key)) return false;
    return entry->until_ms != 0 && entry->until_ms <= wall_ms() && unlink(file.c_str()) == 0;
  };
  collect_some_garbage(directory_.path(), MarkDirectory::is_mark, remove_if_expired, is_item);
}

}  // namespace klock
