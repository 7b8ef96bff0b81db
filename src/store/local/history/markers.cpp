// SPDX-License-Identifier: MIT
#include "store/local/history/markers.hpp"

#include "lease/stored_json.hpp"
#include "store/local/directory/accounts.hpp"
#include "store/local/directory/cross_user_directory.hpp"
#include "store/local/directory/incremental_gc.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/files/file_limit.hpp"
#include "util/small_file.hpp"
#include "util/text/number.hpp"
#include "util/text/shell_word.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdio>

namespace klock {
namespace {

// The advice if the state directory is another user's, usually because sudo has kept the caller's HOME. It
// does not suggest removing the directory, which would destroy that user's markers.
constexpr char k_not_our_home[] = "set HOME to your own (sudo -H); if it is your own, rename that directory";

constexpr std::string_view k_marker_suffix = ".once";
constexpr char k_temporary_marker_prefix[] = ".mark-";
constexpr std::size_t k_largest_marker = 8192;
constexpr int k_sticky_places = 64;

// Whether a reader needs Entry::marker and Entry::lock_key of a marker that has not expired.
enum class MarkerDetail { none, full };

struct Entry {
  std::int64_t until_ms = 0;  // 0: the file is damaged, or is not a marker
  bool is_json = false;
  bool trusted = false;  // anybody is trusted, or the file belongs to this user or to root
  BriefMarker brief = {};
  std::optional<Marker> marker = {};
  std::string lock_key = {};

  // A damaged marker still shows that the work was done.
  bool counts_at(std::int64_t now_ms) const { return trusted && (!is_json || until_ms > now_ms); }
};

// nullopt: there is no such file.
Result<std::optional<Entry>> read_entry(const std::string& path, MarkerDetail detail, bool trusts_anybody) {
  const Fd fd(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  if (!fd && errno == ENOENT) return std::nullopt;
  std::array<char, k_largest_marker> text;
  struct stat info {};
  const bool is_open = fd && (trusts_anybody || fstat(fd.get(), &info) == 0);
  const ssize_t got = is_open ? read(fd.get(), text.data(), text.size()) : -1;
  if (got < 0) return path_failure("cannot read the mark", path, errno);
  const bool trusted = trusts_anybody || is_trusted(info);
  const std::string_view json(text.data(), static_cast<std::size_t>(got));
  const auto until_ms = leading_number<std::int64_t>(quick_member(json, "until_ms"));
  if (detail == MarkerDetail::none && until_ms > wall_ms())
    return Entry{until_ms, true, trusted, brief_marker(json)};
  const StoredJson object(json);
  return Entry{object.number("until_ms"),
               object.is_object(),
               trusted,
               brief_marker(json),
               Marker{object.text("key"), object.person(), object.number("since_ms"), std::nullopt, 0,
                      object.flag("fixed"), object.text("note")},
               object.text("lock")};
}

std::string entry_text(const std::string& lock_key, const Once& once, const ProcessInfo& who,
                       const std::string& note, std::int64_t since_ms) {
  JsonWriter json;
  json.add("lock", lock_key, 1200);
  json.add("key", once.key, 1200);
  json.add("since_ms", since_ms);
  json.add("until_ms", wall_ms() + std::chrono::ceil<Milliseconds>(once.keep).count());
  if (once.is_fixed) json.add_flag("fixed", true);
  if (!note.empty()) json.add("note", note);
  json.add_person(who);
  json.add("message", who.message, 2000);
  return json.text() + "\n";
}

// Writes and syncs a marker file. If `keep` is not zero, the file's date is set that far into the future, so
// that no cleaner of temporary files removes it. Returns 0 or an errno.
int fill_marker(const Fd& file, const std::string& text, const Access& access, Duration keep,
                bool in_series = false) {
  if (fchmod(file.get(), access.mode) != 0) return errno;
  access.hand_over(file.get());
  const NoFileLimitSignal quiet;
  const ssize_t put = write(file.get(), text.data(), text.size());
  if (put != static_cast<ssize_t>(text.size())) return put < 0 ? errno : ENOSPC;
  if (keep > Duration::zero()) date_file(file.get(), date_after(keep));
  if (!in_series) return fsync(file.get()) == 0 ? 0 : errno;
  // The flush of the directory waits for a write that has begun. A marker without its text counts too.
  sync_file_range(file.get(), 0, 0, SYNC_FILE_RANGE_WRITE);
  return 0;
}

// Renames the file `from` to the first of `places` that we may replace. Returns 0 or an errno.
int move_marker(const std::string& from, const std::vector<std::string>& places) {
  for (const std::string& place : places) {
    if (rename(from.c_str(), place.c_str()) == 0) return 0;
    if (errno != EPERM) break;
  }
  return errno;
}

}  // namespace

Markers::Markers(const StateDirectory& directory)
    : state_directory_(directory.path), directory_(directory.path), in_lock_directory_(directory.is_chosen) {
  if (!in_lock_directory_ && !directory_.empty()) directory_ += "/once";
}

std::string Markers::place(const std::string& lock_key, const std::string& once_key, int number) const {
  const std::string both = lock_key + '\n' + once_key;  // no lock name contains a newline
  std::string name = lock_file_name(number == 0 ? both : both + '\n' + std::to_string(number));
  name.resize(name.rfind('.'));
  return directory_ + "/" + name.append(k_marker_suffix);
}

// How many paths a marker may have. In a sticky directory nobody can replace another user's marker, not even
// an expired one, so there a marker has several possible paths.
Result<int> Markers::count_places() const {
  if (directory_.empty()) return no_state_directory();
  struct stat info {};
  return stat(directory_.c_str(), &info) == 0 && (info.st_mode & S_ISVTX) != 0 ? k_sticky_places : 1;
}

Result<std::vector<std::string>> Markers::places(const std::string& lock_key,
                                                 const std::string& once_key) const {
  KLOCK_TRY(count, count_places());
  std::vector<std::string> paths;
  for (int number = 0; number < count; ++number) paths.push_back(place(lock_key, once_key, number));
  return paths;
}

Result<std::optional<Marker>> Markers::find_at(const std::string& path, const std::string& once_key) const {
  KLOCK_TRY(entry, read_entry(path, MarkerDetail::full, in_lock_directory_));
  const std::int64_t now = wall_ms();
  if (!entry || !entry->counts_at(now)) return std::nullopt;
  if (!entry->is_json) return Marker{once_key, {}, 0, std::nullopt};
  entry->marker->until_wall_ms = entry->until_ms;
  entry->marker->expires_in = Milliseconds(entry->until_ms - now);
  return std::move(entry->marker);
}

Result<std::optional<Marker>> Markers::find(const std::string& lock_key, const std::string& once_key) const {
  KLOCK_TRY(paths, places(lock_key, once_key));
  for (const std::string& path : paths)
    if (auto found = find_at(path, once_key); !found || *found) return found;
  return std::nullopt;
}

Result<BriefMarkers> Markers::read(const std::vector<MarkerName>& markers) const {
  KLOCK_TRY(count, markers.empty() ? 0 : count_places());
  BriefMarkers marked(markers.size());
  for (std::size_t i = 0; i < markers.size(); ++i)
    for (int number = 0; number < count && !marked[i]; ++number) {
      const auto& [lock, key] = markers[i];
      KLOCK_TRY(entry, read_entry(place(lock.key, key, number), MarkerDetail::none, in_lock_directory_));
      if (entry && entry->counts_at(wall_ms())) marked[i] = std::move(entry->brief);
    }
  return marked;
}

// Every run asks. put() fills the places in order, and an unused first place ends the search.
std::optional<Pause> Markers::pause_of(const std::string& lock_key) const {
  if (directory_.empty() || access(place(lock_key, k_pause_key, 0).c_str(), F_OK) != 0) return std::nullopt;
  return find(lock_key, k_pause_key).value_or(std::nullopt);
}

std::optional<Pause> pause_of_root(const LockName& lock, const std::string& prefix) {
  const Markers pauses(StateDirectory::of_one_user(account_directory(0)));
  std::optional<Pause> pause = pauses.pause_of(lock.key);
  if (!pause && lock.key != prefix + lock.name) pause = pauses.pause_of(prefix + lock.name);
  if (pause) pause->binds_all_users = true;
  return pause;
}

// Root's own directory has a copy of each of its pauses.
std::optional<Pause> Markers::binding_pause(const LockName& lock, const std::string& prefix) const {
  std::optional<Pause> own = pause_of(lock.key);
  return own || in_lock_directory_ || geteuid() == 0 ? own : pause_of_root(lock, prefix);
}

void Markers::copy_from(const Markers& source) const {
  for (const std::string& name :
       names_in(Fd(open(source.directory_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)))) {
    const std::string text = read_small_file(source.directory_ + '/' + name, k_largest_marker);
    if (text.empty() || !prepare()) continue;
    const std::string path = directory_ + '/' + name;
    const Fd file(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    // A part of a marker would count for ever.
    if (file && fill_marker(file, text, {}, {}) != 0) unlink(path.c_str());
  }
}

// The marker is written to a temporary file and then renamed, so a crash never leaves half a marker.
Status Markers::put(const std::string& lock_key, const Once& once, const ProcessInfo& who,
                    const std::string& note, bool in_series) const {
  KLOCK_TRY(paths, places(lock_key, once.key));
  KLOCK_CHECK(prepare());
  collect_garbage(in_series);
  // In a chosen lock directory all may read the marker, as users who share the locks must see which work is
  // done. In the state directory the marker is private, as it reveals as much as the log.
  const Access access = in_lock_directory_ ? Access{0644, access_in(directory_).owner} : Access{};
  std::string temporary = temporary_path();
  const Fd file(mkostemp(temporary.data(), O_CLOEXEC));
  if (!file) return path_failure("cannot write the mark", paths.front(), errno);
  int error = fill_marker(file, entry_text(lock_key, once, who, note, wall_ms()), access,
                          in_lock_directory_ ? once.keep : Duration(), in_series);
  if (error == 0) error = move_marker(temporary, paths);
  if (error != 0) {
    unlink(temporary.c_str());
    return path_failure("cannot write the mark", paths.front(), error);
  }
  if (!in_series) flush_directory();
  return {};
}

void Markers::flush_directory() const {
  const Fd above(open(directory_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (above) fsync(above.get());
}

// The file is changed in place, as a rename could bring back a marker that was cleared meanwhile. A reader
// that meets half a change sees a damaged marker, which counts too.
Status Markers::extend_at(const std::string& path, Duration keep) const {
  const Fd file(open(path.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  if (!file)
    return errno == ENOENT || errno == EACCES ? Status()
                                              : path_failure("cannot extend the mark", path, errno);
  KLOCK_TRY(entry, read_entry(path, MarkerDetail::full, in_lock_directory_));
  if (!entry || !entry->is_json || !entry->counts_at(wall_ms()) || entry->marker->is_fixed) return {};
  const Marker& old = *entry->marker;
  const std::string text = entry_text(entry->lock_key, {old.key, keep}, old.who, old.note, old.since_wall_ms);
  const NoFileLimitSignal quiet;
  const auto size = static_cast<ssize_t>(text.size());
  if (write(file.get(), text.data(), text.size()) != size || ftruncate(file.get(), size) != 0)
    return path_failure("cannot extend the mark", path, errno);
  if (in_lock_directory_) date_file(file.get(), date_after(keep));
  return {};
}

Status Markers::extend(const std::vector<MarkerName>& markers, Duration keep) const {
  KLOCK_TRY(count, count_places());
  for (const auto& [lock, key] : markers)
    for (int number = 0; number < count; ++number) {
      const std::string path = place(lock.key, key, number);
      KLOCK_TRY(entry, read_entry(path, MarkerDetail::none, in_lock_directory_));
      if (!entry || !entry->counts_at(wall_ms())) continue;
      if (Milliseconds(entry->until_ms - wall_ms()) < k_marker_due) KLOCK_CHECK(extend_at(path, keep));
      break;
    }
  return {};
}

// A template for mkostemp(3).
std::string Markers::temporary_path() const {
  return directory_ + "/" + k_temporary_marker_prefix + "XXXXXX";
}

// The one byte finds a full disk. Nothing is flushed, since that would slow down a short batch.
Status Markers::try_writing() const {
  KLOCK_CHECK(places({}, {}));
  KLOCK_CHECK(prepare());
  std::string temporary = temporary_path();
  const Fd file(mkostemp(temporary.data(), O_CLOEXEC));
  if (file) unlink(temporary.c_str());
  const NoFileLimitSignal quiet;
  if (!file || write(file.get(), "\n", 1) != 1)
    return path_failure("cannot write a mark into", directory_, errno);
  return {};
}

// Creates the directory of markers, unless they are kept in a chosen lock directory. The new directory is
// private, because the file names reveal lock names and keys.
Status Markers::prepare() const {
  if (in_lock_directory_) return {};
  struct stat info {};
  if (!make_private_directories(state_directory_) || !make_directory(directory_, 0700) ||
      lstat(directory_.c_str(), &info) != 0)
    return path_failure("cannot create the directory of markers", directory_, errno);
  if (!is_trusted(info))
    return failure(ErrorKind::refused, directory_ + " belongs to another user", k_not_our_home);
  return {};
}

Result<bool> Markers::clear(const std::string& lock_key, const std::string& once_key) const {
  KLOCK_TRY(paths, places(lock_key, once_key));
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

void Markers::collect_garbage(bool in_series) const {
  const auto is_marker = [](std::string_view name) {
    if (name.starts_with(k_temporary_marker_prefix)) return true;  // its writer may have been killed
    return name.ends_with(k_marker_suffix) && name.find_first_of("%~") != std::string_view::npos;
  };
  const auto remove_if_expired = [&](const std::string& name) {
    const std::string file = directory_ + "/" + name;
    const auto entry = read_entry(file, MarkerDetail::none, true).value_or(std::nullopt);
    if (!entry || !entry->marker) return false;
    // pause_of() finds a later place only through the first.
    if (entry->marker->key == k_pause_key && pause_of(entry->lock_key)) return false;
    return entry->until_ms != 0 && entry->until_ms <= wall_ms() && unlink(file.c_str()) == 0;
  };
  collect_some_garbage(directory_, is_marker, remove_if_expired, in_series);
}

std::optional<Finding> Markers::examine() const {
  if (in_lock_directory_) return std::nullopt;
  for (const std::string& path : {state_directory_, directory_}) {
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
