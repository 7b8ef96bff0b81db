// SPDX-License-Identifier: MIT
#include "store/local/admin/eviction.hpp"

#include "store/local/admin/inspect.hpp"
#include "store/local/cross_user/other_users.hpp"
#include "store/local/lockfile/file_ownership.hpp"
#include "store/local/lockfile/holder_table.hpp"

#include <sys/fsuid.h>

#include <algorithm>

namespace klock {
namespace {

// Nobody but us may remove the file or become its holder while it is open: `edit` is ours. nullptr: there is
// none.
Result<std::shared_ptr<LockFile>> open_edited(const std::string& path, Instant deadline) {
  for (;;) {
    KLOCK_TRY(file, LockFile::open(path, LockFile::Open::existing));
    if (!file) return nullptr;
    KLOCK_CHECK(refuse_foreign(*file));
    KLOCK_TRY(edited, file->try_edit());
    if (edited) {
      KLOCK_TRY(current, file->is_current());
      if (current) return file;
    }
    // Another administrator, or a holder that is removing the file: a matter of microseconds unless it is
    // frozen.
    if (BootClock::now() >= deadline)
      return failure(ErrorKind::system, path + " is being changed by another process, which does not finish");
    sleep_until(BootClock::now() + std::chrono::milliseconds(1), {});
  }
}

// The hold that was shown, if it is still there.
struct Shown {
  HolderIndex index = k_exclusive_index;
  bool kept = false;    // by a process
  bool others = false;  // others hold the lock too
};

// `shared`: processes hold the lock together.
Result<std::optional<Shown>> find_at(const LockFile& file, HolderIndex index, bool shared) {
  KLOCK_TRY(kept, file.is_kept(index, index + 1));
  const auto record = read_hold(file, index);
  if (!record || !(kept || reserved_until(file, *record, index))) return std::nullopt;
  KLOCK_TRY(before, file.is_kept(k_exclusive_index, index));
  KLOCK_TRY(behind, file.is_kept(index + 1, LockFile::k_index_limit));
  const bool others =
      before || behind || (shared && !kept) || is_reserved_against(file, Mode::exclusive, index);
  return Shown{index, kept, others};
}

Result<std::optional<Shown>> find_shown(const LockFile& file, const Holder& shown) {
  KLOCK_TRY(kind, file.hold_kind());
  // A holder whose record nobody can read has no id either.
  if (kind == ByteLock::exclusive) {
    const auto record = read_hold(file);
    if ((record ? record->id : std::string()) != shown.id) return std::nullopt;
    return Shown{k_exclusive_index, true, false};
  }
  const auto noted = index_in_fingerprint(shown);
  const auto there = noted ? read_hold(file, *noted) : std::nullopt;
  for (const HolderIndex index :
       there && there->id == shown.id ? std::vector{*noted} : indexes_of(file, shown.id)) {
    KLOCK_TRY(found, find_at(file, index, kind.has_value()));
    if (found) return found;
  }
  return std::nullopt;
}

// If the file has to stay, a hold cannot be taken from its process. The process is told that it has lost the
// lock.
Result<Eviction> await_departure(const LockFile& file, const Holder& shown, Instant deadline) {
  for (;;) {
    KLOCK_TRY(still, find_shown(file, shown));
    if (!still) return Eviction::done;
    if (BootClock::now() >= deadline)
      return failure(ErrorKind::system, "the holder does not let go, and the lock file cannot be removed",
                     "it has been told to stop; check with klock status");
    sleep_until(BootClock::now() + std::chrono::milliseconds(5), {});
  }
}

// A pinned order ends with `file`. A holder that is not frozen reads it within a second.
void keep_request_readable(const LockFile& file, const Holder& shown, Instant deadline) {
  (void)await_departure(file, shown, std::min(deadline, BootClock::now() + std::chrono::seconds(3)));
}

Result<Eviction> remove_one(LockFile& file, const Shown& found, const Holder& shown,
                            const StopRequest& request, Instant deadline) {
  if (found.kept)
    put_stop(file, {shown.id, request, true}, found.index);
  else
    KLOCK_CHECK(clear_hold(file, found.index));
  file.touch();
  return found.kept ? await_departure(file, shown, deadline) : Eviction::done;
}

Result<Eviction> remove_in(const LockDirectory& directory, const LockName& lock, const Holder& shown,
                           const StopRequest& request, Instant deadline) {
  KLOCK_TRY(exists, directory.check());
  if (!exists) return Eviction::gone;
  KLOCK_TRY(file, open_edited(directory.file_path(lock.key), deadline));
  if (!file) return Eviction::gone;
  KLOCK_TRY(found, find_shown(*file, shown));
  if (!found) {
    KLOCK_TRY(held, file->is_held());
    KLOCK_TRY(joined, file->is_joined());
    return held || joined || is_reserved_against(*file, Mode::exclusive) ? Eviction::changed : Eviction::gone;
  }
  if (found->others || ownership_of(*file) != FileOwnership::klock) {
    auto removed = remove_one(*file, *found, shown, request, deadline);
    file.reset();
    tidy_up(directory.file_path(lock.key));
    return removed;
  }
  const bool pinned =
      found->kept && put_stop(*file, {shown.id, request, true}, found->index) == Delivery::pinned;
  // Newcomers start with a new file; whoever waits in this one notices, and follows in order of arrival.
  KLOCK_CHECK(file->unlink_now());
  if (pinned) keep_request_readable(*file, shown, deadline);
  return Eviction::done;
}

Result<Eviction> ask_in(const LockDirectory& directory, const LockName& lock, const Holder& shown,
                        const StopRequest& request, Instant deadline) {
  KLOCK_TRY(exists, directory.check());
  if (!exists) return Eviction::gone;
  KLOCK_TRY(file, LockFile::open(directory.file_path(lock.key), LockFile::Open::existing));
  if (!file) return Eviction::gone;
  KLOCK_CHECK(refuse_foreign(*file));
  KLOCK_TRY(found, find_shown(*file, shown));
  // A reservation has no process to ask, so just end it.
  if (!found || !found->kept) return remove_in(directory, lock, shown, request, deadline);
  if (shown.id.empty()) return Eviction::foreign;
  const Delivery delivery = put_stop(*file, {shown.id, request, false}, found->index);
  file->touch();  // wakes the holder; without inotify it polls
  if (delivery == Delivery::pinned) keep_request_readable(*file, shown, deadline);
  return Eviction::done;
}

// While it lives, this thread opens files with the rights of that user: that user chose the paths.
class AsUser {
 public:
  explicit AsUser(uid_t uid) { setfsuid(uid); }
  ~AsUser() { setfsuid(geteuid()); }
  AsUser(const AsUser&) = delete;
  AsUser& operator=(const AsUser&) = delete;
};

Result<std::optional<PublicHold>> find_cross_user(CrossUserLock& cross_user, const Holder& shown) {
  if (shown.shares) {
    KLOCK_TRY(reserved, cross_user.reservation_of(shown.id));
    if (reserved && reserved->fence == shown.fence) return reserved;
  }
  KLOCK_TRY(holds, holds_of(cross_user));
  for (PublicHold& hold : holds)
    if (hold.fence == shown.fence && (hold.fence != 0 || hold.pid == shown.who.pid)) return std::move(hold);
  return std::nullopt;
}

Result<Eviction> evict_cross_user(CrossUserLock& cross_user, const PublicHold& hold, Instant deadline) {
  for (;;) {
    KLOCK_TRY(gone, cross_user.evict(hold));
    if (gone) return Eviction::done;
    if (BootClock::now() >= deadline)
      return failure(ErrorKind::system, "the holder's process keeps " + cross_user.path() + " locked",
                     "it has been told to stop; check with klock status");
    sleep_until(BootClock::now() + std::chrono::milliseconds(5), {});
  }
}

}  // namespace

Result<Eviction> end_by_force(Force force, const LockDirectory& directory, const LockName& lock,
                              const Holder& shown, const StopRequest& request, Instant deadline) {
  const auto end_in = force == Force::ask ? ask_in : remove_in;
  const std::string file_name = lock_file_name(lock.key);
  CrossUserLock cross_user(directory.cross_user(), file_name);
  KLOCK_TRY(ours, end_in(directory, lock, shown, request, deadline));
  // A reader that has been told needs no search among all the others, unless it has a link to remove.
  if (force == Force::ask && ours == Eviction::done && index_in_fingerprint(shown)) {
    KLOCK_TRY(reserved, cross_user.reservation_of(shown.id));
    if (!reserved) return cross_user.tell_to_stop(shown.fence).map([] { return Eviction::done; });
  }
  KLOCK_TRY(hold, find_cross_user(cross_user, shown));
  if (!hold || ours == Eviction::foreign) return ours;
  const bool told = ours == Eviction::done;
  if (!told && geteuid() != 0 && geteuid() != hold->uid)
    return failure(ErrorKind::refused, "the hold is another user's", "repeat this as that user, or as root");
  for (const std::string& path : told ? std::set<std::string>() : directories_of(*hold, file_name)) {
    const AsUser user(hold->uid);
    const LockDirectory theirs(path);
    for (const Holder& holder : inspect_lock(theirs, lock).value_or(LockState{}).holders)
      // Without an id: its record is damaged.
      if (holder.fence == hold->fence || holder.id.empty())
        KLOCK_CHECK(end_in(theirs, lock, holder, request, deadline));
  }
  if (force == Force::remove) return evict_cross_user(cross_user, *hold, deadline);
  if (hold->id.empty()) return Eviction::foreign;
  KLOCK_CHECK(cross_user.ask_stop(*hold));  // for runs of other users that have joined it
  return Eviction::done;
}

}  // namespace klock
