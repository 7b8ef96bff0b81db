// SPDX-License-Identifier: MIT
#include "store/local/admin/eviction.hpp"

#include "store/local/admin/inspect.hpp"
#include "store/local/cross_user/other_users.hpp"
#include "store/local/lockfile/file_ownership.hpp"
#include "store/local/lockfile/holder_table.hpp"
#include "util/backoff.hpp"

#include <sys/fsuid.h>

#include <algorithm>
#include <map>
#include <set>

namespace klock {
namespace {

// A process reads a stop request within this time, even if it has no inotify watch and polls once a second.
constexpr Duration k_reading_time = std::chrono::seconds(2);
constexpr FixedHint k_told_to_stop{"it has been told to stop; check with ", "status", ""};

// Opens the lock file and locks its byte `edit`, so that nobody else can remove the file or become its holder
// while we have it open. Returns nullptr if there is no such file.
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
    // Another administrator has `edit`, or a holder is removing the file. Either takes only microseconds,
    // unless that process is frozen.
    if (BootClock::now() >= deadline)
      return failure(ErrorKind::system, path + " is being changed by another process, which does not finish");
    sleep_until(BootClock::now() + std::chrono::milliseconds(1), {});
  }
}

// A hold that was shown to the caller and is to be ended, as we find it in the lock file now.
struct Shown {
  HolderIndex index = k_exclusive_index;
  bool kept = false;    // a process keeps the hold; false: it is only a reservation
  bool others = false;  // others hold the lock too
};

// Returns the hold at `index`, or nullopt if neither a process nor a reservation keeps one there. `shared`
// says that a process has the byte `hold` locked shared.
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
  // If the holder's record is unreadable, the holder was shown with an empty id, so compare with that.
  if (kind == ByteLock::exclusive) {
    const auto record = read_hold(file);
    if ((record ? record->id : std::string()) != shown.id) return std::nullopt;
    return Shown{k_exclusive_index, true, false};
  }
  const auto shown_index = index_in_fingerprint(shown);
  const auto there = shown_index ? read_hold(file, *shown_index) : std::nullopt;
  for (const HolderIndex index :
       there && there->id == shown.id ? std::vector{*shown_index} : indexes_of(file, shown.id)) {
    KLOCK_TRY(found, find_at(file, index, kind.has_value()));
    if (found) return found;
  }
  return std::nullopt;
}

// Waits until the hold has ended; it is an error if the deadline comes first. A hold can be taken from its
// process only by removing the lock file. If that file has to stay, we must wait for the process to let go.
Result<Eviction> await_departure(const LockFile& file, const Holder& shown, Instant deadline) {
  for (;;) {
    KLOCK_TRY(still, find_shown(file, shown));
    if (!still) return Eviction::done;
    if (BootClock::now() >= deadline)
      return failure(ErrorKind::system, "the holder does not let go, and the lock file cannot be removed",
                     k_told_to_stop);
    sleep_until(BootClock::now() + std::chrono::milliseconds(5), {});
  }
}

// A stop request that is kept in byte locks vanishes when `file` is closed, so keep the file open until the
// hold ends, for three seconds at most. A holder that is not frozen reads the request within a second.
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
                           const StopRequest& request, Instant deadline, bool may_unlink = true) {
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
  if (found->others || !may_unlink || ownership_of(*file) != FileOwnership::klock) {
    auto removed = remove_one(*file, *found, shown, request, deadline);
    file.reset();
    tidy_up(directory.file_path(lock.key));
    return removed;
  }
  const bool in_byte_locks =
      found->kept && put_stop(*file, {shown.id, request, true}, found->index) == Delivery::in_byte_locks;
  // Newcomers will create a new file. The waiters in this file notice the removal, and move to the new file
  // in their order of arrival.
  KLOCK_CHECK(file->unlink_now());
  if (in_byte_locks) keep_request_readable(*file, shown, deadline);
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
  // A reservation has no process to ask, so remove_in() ends it. remove_in() also reports a hold that is no
  // longer there.
  if (!found || !found->kept) return remove_in(directory, lock, shown, request, deadline);
  if (shown.id.empty()) return Eviction::foreign;
  const Delivery delivery = put_stop(*file, {shown.id, request, false}, found->index);
  file->touch();  // wakes the holder; a holder without inotify polls instead
  if (delivery == Delivery::in_byte_locks) keep_request_readable(*file, shown, deadline);
  return Eviction::done;
}

// While this object lives, the thread opens files with the rights of `uid`. That user chose the paths, so
// they must not be opened with root's rights.
class AsUser {
 public:
  explicit AsUser(uid_t uid) { setfsuid(uid); }
  ~AsUser() { setfsuid(geteuid()); }
  AsUser(const AsUser&) = delete;
  AsUser& operator=(const AsUser&) = delete;
};

Result<Eviction> evict_cross_user(CrossUserLock& cross_user, const PublicHold& hold, Instant deadline) {
  for (;;) {
    KLOCK_TRY(gone, cross_user.evict(hold));
    if (gone) return Eviction::done;
    if (BootClock::now() >= deadline)
      return failure(ErrorKind::system, "the holder's process keeps " + cross_user.path() + " locked",
                     k_told_to_stop);
    sleep_until(BootClock::now() + std::chrono::milliseconds(5), {});
  }
}

using EvictionResults = std::vector<Result<EvictionResult>>;

// Writes the stop request for each reader and slot holder in `holders` that has a process, and wakes them
// once. Returns the ids for which the request was written. Does nothing for fewer than two holders. If they
// were told one by one, each request would wake every holder, and a removal would wait for each holder alone.
std::set<std::string> tell_all(const LockDirectory& directory, const EvictionRequest& request,
                               std::span<const Holder> holders) {
  std::set<std::string> told;
  if (holders.size() < 2 || !directory.check().value_or(false)) return told;
  const std::string path = directory.file_path(request.lock.key);
  const bool removes = request.how == EvictionRequest::How::remove;
  const auto file = (removes ? open_edited(path, BootClock::now() + request.timeout)
                             : LockFile::open(path, LockFile::Open::existing))
                        .value_or(nullptr);
  if (!file || !refuse_foreign(*file)) return told;
  for (const Holder& holder : holders) {
    const auto index = index_in_fingerprint(holder);
    const auto record = index ? read_hold(*file, *index) : std::nullopt;
    if (!record || record->id != holder.id || !file->is_kept(*index, *index + 1).value_or(false)) continue;
    // A request that is kept in byte locks vanishes when `file` is closed, so that holder does not count as
    // told.
    if (put_stop(*file, {holder.id, request.stop, removes}, *index) != Delivery::in_byte_locks)
      told.insert(holder.id);
  }
  file->touch();
  return told;
}

// Ends the holds that have their records in `directory`.
EvictionResults evict_in(const LockDirectory& directory, const EvictionRequest& request,
                         std::span<const Holder> holders) {
  const std::set<std::string> told = tell_all(directory, request, holders);
  return evict_each(request, holders, [&](const Holder& holder, Instant deadline) -> Result<EvictionResult> {
    const bool is_told = told.contains(holder.id);
    if (request.how == EvictionRequest::How::ask) {
      KLOCK_TRY(outcome,
                is_told ? Eviction::done : ask_in(directory, request.lock, holder, request.stop, deadline));
      return EvictionResult{outcome};
    }
    // Of the holders that tell_all() has told, only the last in `holders` may be removed by unlinking the
    // lock file. So the outcome does not depend on how fast the others leave.
    const bool may_unlink = !is_told || &holder == &holders.back();
    KLOCK_TRY(outcome, remove_in(directory, request.lock, holder, request.stop, deadline, may_unlink));
    return EvictionResult{is_told ? Eviction::done : outcome};
  });
}

// The second half of an eviction: ends the holds in the cross-user directory, and in other users' lock
// directories.
class CrossUserEviction {
 public:
  CrossUserEviction(const LockDirectory& directory, const EvictionRequest& request)
      : request_(request),
        file_name_(lock_file_name(request.lock.key)),
        lock_(directory.cross_user(), file_name_) {}

  // `results` come from evict_in() on our own directory. This function updates them.
  void run(std::span<const Holder> holders, EvictionResults& results) {
    if (only_asks()) with_guests_ = lock_.holds_with_guests().value_or(with_guests_);
    for (std::size_t i = 0; i < results.size(); ++i)
      if (results[i] && results[i]->outcome != Eviction::foreign)
        if (auto added = add(holders[i], results[i]); !added)
          results[i] = Unexpected(std::move(added).error());
    for (const auto& [owner, targets] : by_directory_) evict_as(owner.first, owner.second, targets);
    // The cross-user file keeps only the last stop request, so the holds that depend on it come last, and
    // each gets time to read its request.
    std::stable_partition(targets_.begin(), targets_.end(),
                          [this](auto& one) { return !with_guests_.contains(one.hold->fence); });
    for (const Target& target : targets_) {
      if (*target.result) *target.result = finish(*target.hold);
      if (*target.result && &target != &targets_.back()) await_guests(target.hold->fence);
    }
  }

 private:
  struct Target {
    const PublicHold* hold;
    Result<EvictionResult>* result;
  };

  bool only_asks() const { return request_.how == EvictionRequest::How::ask; }

  Status add(const Holder& shown, Result<EvictionResult>& result) {
    const bool told = result->outcome == Eviction::done;
    // A reader or slot holder that already has the stop request need not be searched for among all public
    // holds, unless it has guests, or a reservation link to remove.
    if (only_asks() && told && index_in_fingerprint(shown) && !with_guests_.contains(shown.fence)) {
      KLOCK_TRY(reserved, lock_.reservation_of(shown.id));
      if (!reserved) return {};
    }
    if (told) told_.insert(shown.fence);
    KLOCK_TRY(hold, find(shown));
    if (hold == nullptr) return {};
    if (!told && geteuid() != 0 && geteuid() != hold->uid)
      return failure(ErrorKind::refused, "the hold is another user's",
                     "repeat this as that user, or as root");
    targets_.push_back({hold, &result});
    if (told) return {};
    if (!hold->until && !process_directories_.contains(hold->uid))
      process_directories_[hold->uid] = directories_of(*hold, file_name_, lock_.directory_path());
    for (const std::string& path : hold->until ? std::set{hold->directory} : process_directories_[hold->uid])
      by_directory_[{hold->uid, path}].emplace(hold->fence, &result);
    return {};
  }

  // Returns the public hold with the fence of `shown`, or nullptr if there is none. Another program's lock
  // has no fence, and is identified by its pid.
  Result<const PublicHold*> find(const Holder& shown) {
    const auto key = [](std::uint64_t fence, pid_t pid) { return std::pair(fence, fence == 0 ? pid : 0); };
    if (!holds_) {
      KLOCK_TRY(all, holds_of(lock_));
      holds_.emplace();
      for (const PublicHold& hold : all) holds_->emplace(key(hold.fence, hold.pid), hold);
    }
    const auto found = holds_->find(key(shown.fence, shown.who.pid));
    return found != holds_->end() ? &found->second : nullptr;
  }

  using ResultsByFence = std::map<std::uint64_t, Result<EvictionResult>*>;

  // Ends the `wanted` holds in the lock directory `path`, with the file rights of their user `uid`. Only
  // errors are stored in their results.
  void evict_as(uid_t uid, const std::string& path, const ResultsByFence& wanted) {
    const AsUser user(uid);
    const LockDirectory theirs(path);
    std::vector<Holder> holders = inspect_lock(theirs, request_.lock).value_or(LockState{}).holders;
    // Keep a holder without an id: its record is damaged, so it may be any of the wanted holds.
    std::erase_if(holders,
                  [&](const Holder& holder) { return !holder.id.empty() && !wanted.contains(holder.fence); });
    const EvictionResults results = evict_in(theirs, request_, holders);
    for (std::size_t i = 0; i < results.size(); ++i) {
      if (results[i] && results[i]->outcome == Eviction::done) told_.insert(holders[i].fence);
      if (results[i]) continue;
      const auto found = wanted.find(holders[i].fence);
      *(found != wanted.end() ? found : wanted.begin())->second = results[i];
    }
  }

  Result<EvictionResult> finish(const PublicHold& hold) {
    if (!only_asks()) {
      KLOCK_TRY(outcome, evict_cross_user(lock_, hold, BootClock::now() + request_.timeout));
      return EvictionResult{outcome};
    }
    if (hold.id.empty()) return EvictionResult{Eviction::foreign};
    const bool needs_request =
        with_guests_.contains(hold.fence) || !(hold.until || told_.contains(hold.fence));
    KLOCK_TRY(is_asked, lock_.ask_stop(hold));
    if (is_asked || !needs_request) return EvictionResult{Eviction::done};
    return failure(ErrorKind::refused,
                   "a process of the hold cannot be asked to stop: may not change " + lock_.path(),
                   "repeat this as root");
  }

  // Waits until the guests of a hold have left, or have had the time to read their stop request.
  void await_guests(std::uint64_t fence) {
    const Instant limit = BootClock::now() + k_reading_time;
    for (Backoff pauses(std::chrono::milliseconds(2), std::chrono::milliseconds(200));
         with_guests_.contains(fence) && BootClock::now() < limit &&
         lock_.holds_with_guests().value_or(with_guests_).contains(fence);)
      sleep_until(BootClock::now() + pauses.next(), {});
  }

  const EvictionRequest& request_;
  const std::string file_name_;
  CrossUserLock lock_;
  std::optional<std::map<std::pair<std::uint64_t, pid_t>, PublicHold>> holds_;  // read when first needed
  std::vector<Target> targets_;
  std::set<std::uint64_t> with_guests_;  // see CrossUserLock::holds_with_guests(); empty unless only_asks()
  std::set<std::uint64_t> told_;         // the fences of the holds that have the request in their lock file
  std::map<uid_t, std::set<std::string>> process_directories_;
  std::map<std::pair<uid_t, std::string>, ResultsByFence> by_directory_;
};

}  // namespace

std::vector<Result<EvictionResult>> evict_local(const LockDirectory& directory,
                                                const EvictionRequest& request,
                                                std::span<const Holder> holders) {
  EvictionResults results = evict_in(directory, request, holders);
  CrossUserEviction(directory, request).run(holders, results);
  return results;
}

}  // namespace klock
