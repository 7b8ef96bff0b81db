// SPDX-License-Identifier: MIT
#include "store/local/admin/inspect.hpp"

#include "lease/name.hpp"
#include "store/local/cross_user/cross_user_lock.hpp"
#include "store/local/directory/incremental_gc.hpp"
#include "store/local/lockfile/file_ownership.hpp"
#include "store/local/lockfile/holder_table.hpp"
#include "store/local/lockfile/lock_file.hpp"
#include "util/files/directory.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <unordered_set>

namespace klock {
namespace {

void add_holder(LockState& state, const std::optional<HoldRecord>& record, Holder holder) {
  if (record) state.mode = record->mode;
  if (record && record->slots != 0) state.slots = record->slots;
  state.holders.push_back(std::move(holder));
}

// Adds a hold that processes keep. A detached hold that runs have joined still has its end time.
void add_kept(LockState& state, const LockFile& file, HolderIndex index) {
  const auto record = read_hold(file, index);
  const auto until = record ? detached_until(file, *record, index) : std::nullopt;
  Holder holder = until ? to_holder(*record, *until) : to_holder(record);
  if (auto stop = read_stop(file, holder.id, index)) holder.stop = std::move(stop->request);
  add_holder(state, record, with_index(std::move(holder), index));
}

// Adds a reservation, which has no process.
void add_reserved(LockState& state, const Reservation& reserved) {
  // The lock counts as held if it has a running holder or a detached hold; with only cooldowns it does not.
  if (state.occupancy != Occupancy::held)
    state.occupancy = reserved.record.detached ? Occupancy::held : Occupancy::cooldown;
  Holder holder = with_index(to_holder(reserved.record, reserved.until), reserved.index);
  holder.cooldown = !reserved.record.detached;
  add_holder(state, reserved.record, std::move(holder));
}

Status add_holders(LockState& state, const LockFile& file) {
  KLOCK_TRY(kind, file.hold_kind());
  if (kind == ByteLock::exclusive) {
    state.occupancy = Occupancy::held;
    add_kept(state, file, k_exclusive_index);
    return {};
  }
  KLOCK_TRY(indexes, kept_indexes(file));
  if (kind || !indexes.empty()) {
    state.occupancy = Occupancy::held;
    for (const HolderIndex index : indexes) add_kept(state, file, index);
    // A process that is just being admitted has `hold` but no holder index yet; show it without details.
    if (indexes.empty()) state.holders.emplace_back();
  }
  for (const Reservation& reserved : unkept_reservations(file, indexes)) add_reserved(state, reserved);
  return {};
}

Result<LockState> inspect_file(const LockFile& file, LockName lock, QueueDetail detail) {
  LockState state;
  state.lock = std::move(lock);
  KLOCK_CHECK(add_holders(state, file));
  KLOCK_TRY(holder, file.holder_ticket());
  const Duration now = BootClock::now().time_since_epoch();
  for (Ticket from = 0;;) {
    KLOCK_TRY(ticket, file.first_ticket_from(from));
    if (!ticket) break;
    from = *ticket + 1;
    if (ticket == holder) continue;
    Waiter waiter;
    if (const auto wait = read_wait(file, *ticket)) {
      waiter.who = wait->who;
      waiter.mode = wait->mode;
      if (now >= Duration(wait->since_ns))
        waiter.waiting = std::chrono::duration_cast<Milliseconds>(now - Duration(wait->since_ns));
    }
    state.waiters.push_back(std::move(waiter));
    const bool is_enough =
        state.waiters.back().mode == Mode::exclusive || state.waiters.size() == k_brief_queue;
    if (detail == QueueDetail::brief && is_enough) break;
  }
  return state;
}

bool is_regular(const std::string& path) {
  struct stat info {};
  return lstat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode);
}

// The lock that `file_name` belongs to; nullopt: it is unknown, or is not listed under `prefix`. If the file
// name is shortened, the key comes from the record, which must match the file name.
std::optional<LockName> name_of(const std::string& file_name, const std::optional<HoldRecord>& record,
                                const std::string& prefix) {
  const bool fits = record && belongs_to(*record, file_name);
  std::optional<std::string> key = lock_file_key(file_name);
  if (!key && fits) key = record->key;
  if (!key) return std::nullopt;
  if (auto name = plain_name(prefix, *key)) return LockName{*std::move(name), *key};
  if (!record) return std::nullopt;
  // In a record without a prefix, a key that ends with the lock's name but does not start with our prefix is
  // assumed to belong to another prefix.
  const bool listed = record->prefix ? record->prefix == prefix
                                     : key->starts_with(prefix) || (fits && !key->ends_with(record->name));
  if (!listed) return std::nullopt;
  return LockName{record->name.empty() ? *key : record->name, *key};
}

// Returns nullopt if the lock is free and has no waiters, if the file is not klock's, or if the lock does not
// match prefix and pattern.
Result<std::optional<LockState>> inspect_entry(const LockDirectory& directory, const std::string& file_name,
                                               const std::string& prefix, const std::string& pattern) {
  const std::string path = directory.path() + "/" + file_name;
  auto opened = LockFile::open(path, LockFile::Open::look);
  if (!opened && opened.error().kind == ErrorKind::refused && !is_regular(path)) return std::nullopt;
  KLOCK_TRY(file, std::move(opened));
  if (!file) return std::nullopt;
  const auto condition = file->condition();
  if (!condition || !condition->linked || !refuse_foreign(*file) || !file->is_in_use().has_value())
    return std::nullopt;
  const auto record = some_record(*file);
  auto lock = name_of(file_name, record, prefix);
  if (!lock || !matches(lock->name, pattern)) return std::nullopt;
  KLOCK_TRY(state, inspect_file(*file, std::move(*lock), QueueDetail::full));
  if (state.occupancy == Occupancy::free && state.waiters.empty()) return std::nullopt;
  return state;
}

}  // namespace

bool may_match(const std::string& file_name, const std::string& prefix, const std::string& pattern) {
  const auto name = plain_name(prefix, lock_file_key(file_name).value_or(""));
  return !name || matches(*name, pattern);
}

Result<LockState> inspect_lock(const LockDirectory& directory, const LockName& lock, QueueDetail detail) {
  LockState free_state;
  free_state.lock = lock;
  KLOCK_TRY(exists, directory.check());
  if (!exists) return free_state;
  KLOCK_TRY(file, LockFile::open(directory.file_path(lock.key), LockFile::Open::look));
  if (!file) return free_state;
  KLOCK_TRY(condition, file->condition());
  if (!condition.linked) return free_state;
  return inspect_file(*file, lock, detail);
}

Result<std::vector<LockState>> inspect_all(const LockDirectory& directory, const std::string& prefix,
                                           const std::string& pattern, Instant deadline,
                                           Interrupt interrupt) {
  std::vector<LockState> states;
  KLOCK_TRY(exists, directory.check());
  if (!exists) return states;
  const Directory entries = open_directory(directory.path());
  if (!entries) {
    if (errno == ENOENT) return states;
    return path_failure("cannot read", directory.path(), errno);
  }
  while (const dirent* entry = readdir(entries.get())) {
    const std::string file_name = entry->d_name;
    if (!is_lock_file_name(file_name) || !may_match(file_name, prefix, pattern)) continue;
    if (is_raised(interrupt))
      return failure(ErrorKind::system, "interrupted while reading " + directory.path());
    if (BootClock::now() >= deadline)
      return failure(ErrorKind::system, "reading " + directory.path() + " takes too long");
    KLOCK_TRY(state, inspect_entry(directory, file_name, prefix, pattern));
    if (state) states.push_back(*std::move(state));
  }
  return states;
}

void collect_garbage(const LockDirectory& directory, const std::string& file_name) {
  const std::string path = directory.path() + "/" + file_name;
  const auto file = LockFile::open(path, LockFile::Open::look);
  if (!file || !*file || (*file)->is_held_or_contested().value_or(true)) return;
  // Other programs have lock files too, of any name. Only a record of klock's shows that we may remove this
  // file.
  const auto record = some_record(**file);
  if (!record || !belongs_to(*record, file_name)) return;
  tidy_up(path);
  if (!directory.cross_user().empty() && !is_regular(path))
    CrossUserLock(directory.cross_user(), file_name).tidy(record->slots);
}

void collect_some_garbage(const LockDirectory& directory) {
  collect_some_garbage(directory.path(), is_lock_file_name, [&](const std::string& name) {
    collect_garbage(directory, name);
    return !is_regular(directory.path() + "/" + name);
  });
}

void collect_all_garbage(const LockDirectory& directory, const std::vector<LockState>& in_use) {
  const Directory entries = open_directory(directory.path());
  if (!entries) return;
  std::unordered_set<std::string> kept;
  for (const LockState& state : in_use) kept.insert(lock_file_name(state.lock.key));
  while (const dirent* entry = readdir(entries.get()))
    if (is_lock_file_name(entry->d_name) && !kept.contains(entry->d_name))
      collect_garbage(directory, entry->d_name);
}

}  // namespace klock
