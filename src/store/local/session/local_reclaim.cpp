// SPDX-License-Identifier: MIT
// The part of a session that takes a hold back after its file was removed (Claim::reclaim).
#include "store/local/lockfile/file_ownership.hpp"
#include "store/local/session/local_session.hpp"

#include <algorithm>

namespace klock {
namespace {

// How long to wait for a newcomer that only tries the new file.
constexpr Duration k_passer_by = std::chrono::milliseconds(100);
// How long others wait for the holder to come back. It may check only once a second, or be frozen.
constexpr Duration k_return_time = std::chrono::seconds(2);

bool is_reclaimed(const LockFile& file, HolderIndex index) {
  const auto record = read_hold(file, index);
  if (!record || !record->reclaims) return false;
  const auto stop = read_stop(file, record->id, index);
  return !stop || !stop->removed;
}

}  // namespace

// A waiter that moved to the new file first would take the lock from the holder.
bool LocalSession::awaits_return() {
  const LockFile& file = *place_.file;
  std::vector<HolderIndex> indexes = file.indexes().value_or(std::vector<HolderIndex>());
  if (file.hold_kind().value_or(std::nullopt) == ByteLock::exclusive) indexes.push_back(k_exclusive_index);
  const Instant now = BootClock::now();
  place_.move_at = std::min(place_.move_at, now + k_return_time);
  return now < place_.move_at && std::any_of(indexes.begin(), indexes.end(),
                                             [&](HolderIndex index) { return is_reclaimed(file, index); });
}

// Only the log shows a holder that came and went. Readers may hold beside us at any time.
bool LocalSession::may_have_had_rival() const {
  if (!events_.takes_events()) return true;
  const std::vector<Event> events = events_.read({}).value_or(EventPage{}).events;
  const auto is_rival = [&](const Event& event) {
    return event.kind == EventKind::acquired && event.lock.key == claim_.lock.key &&
           event.fence > record_.fence && (alone() || event.mode == Mode::exclusive);
  };
  return std::any_of(events.begin(), events.end(), is_rival);
}

// Skips the queue and keeps our old fence.
Result<std::optional<HolderIndex>> LocalSession::hold_again(LockFile& file) {
  KLOCK_TRY(taken, take_hold(file));
  KLOCK_TRY(joined, alone() ? file.is_joined() : file.is_joined(k_exclusive_index));
  if (!taken || joined || is_reserved_against(file, claim_.mode) || may_have_had_rival()) return std::nullopt;
  KLOCK_TRY(index, alone() ? std::optional(k_exclusive_index) : take_index(file, claim_.mode, claim_.slots));
  if (index && !write_hold(file, record_, *index)) pin_hold(file, record_, *index);
  return index;
}

Result<std::optional<HolderIndex>> LocalSession::join_again(LockFile& file) {
  const auto index = index_of(file, *joined_);
  if (!index) return std::nullopt;
  KLOCK_TRY(noted, file.try_join(*index, joiner_of(claim_.token)));
  KLOCK_TRY(closing, file.is_closing());
  return noted && !closing && index_of(file, *joined_) == index ? index : std::nullopt;
}

Result<bool> LocalSession::reclaim_once() {
  KLOCK_CHECK(directory_->prepare());
  KLOCK_TRY(file, LockFile::open(path_, LockFile::Open::create, directory_->access()));
  if (!file) return false;
  KLOCK_CHECK(file->condition());
  KLOCK_CHECK(refuse_foreign(*file));
  KLOCK_TRY(index, joined_ ? join_again(*file) : hold_again(*file));
  // As in look_back().
  if (!index || file->is_edited().value_or(true) || !file->is_current().value_or(false)) return false;
  if (const auto stop = joined_ ? std::nullopt : read_stop(*place_.file, record_.id, index_))
    put_stop(*file, *stop, *index);
  const std::shared_ptr<LockFile> ours = place_.file;
  leave(place_);  // its waiters follow us now
  place_.file = ours;
  KLOCK_CHECK(ours->become(*file));
  index_ = *index;
  return true;
}

// False: the hold is lost. A run that has joined it follows its holder.
bool LocalSession::reclaim() {
  if (!(joined_ ? is_reclaimed(*place_.file, index_) : claim_.reclaim)) return false;
  const Instant limit = BootClock::now() + (joined_ ? k_return_time : k_passer_by);
  for (bool last = false; !last; sleep_until(BootClock::now() + std::chrono::milliseconds(5), {})) {
    // A holder unlocks the old file once it has the new one, or has lost the hold.
    last = BootClock::now() >= limit || (joined_ && !place_.file->is_held().value_or(false));
    if (reclaim_once().value_or(false)) return true;
  }
  tidy_up(path_);
  return false;
}

}  // namespace klock
