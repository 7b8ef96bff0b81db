// SPDX-License-Identifier: MIT
// The part of a session that takes a hold back after its file was removed (Claim::reclaim).
#include "store/local/lockfile/file_origin.hpp"
#include "store/local/session/local_session.hpp"

#include <algorithm>

namespace klock {
namespace {

// How long to wait for a newcomer that only tries the new file.
constexpr Duration k_passer_by = std::chrono::milliseconds(100);
// How long others wait for the holder to come back. It may check only once a second, or be frozen.
constexpr Duration k_return_time = std::chrono::seconds(2);

bool is_reclaimed(const LockFile& file, Seat seat) {
  const auto record = read_hold(file, seat);
  if (!record || !record->reclaims) return false;
  const auto stop = read_stop(file, record->id, seat);
  return !stop || !stop->removed;
}

}  // namespace

// A waiter that moved to the new file first would take the lock from the holder.
bool LocalSession::awaits_return() {
  const LockFile& file = *place_.file;
  std::vector<Seat> seats = file.seats().value_or(std::vector<Seat>());
  if (file.hold_kind().value_or(std::nullopt) == ByteLock::exclusive) seats.push_back(k_alone);
  const Instant now = BootClock::now();
  place_.move_at = std::min(place_.move_at, now + k_return_time);
  return now < place_.move_at &&
         std::any_of(seats.begin(), seats.end(), [&](Seat seat) { return is_reclaimed(file, seat); });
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
Result<std::optional<Seat>> LocalSession::hold_again(LockFile& file) {
  KLOCK_TRY(taken, take_hold(file));
  KLOCK_TRY(joined, alone() ? file.is_joined() : file.is_joined(k_alone));
  if (!taken || joined || is_reserved_against(file, claim_.mode) || may_have_had_rival()) return std::nullopt;
  KLOCK_TRY(seat, alone() ? std::optional(k_alone) : take_seat(file, claim_.mode, claim_.slots));
  if (seat && !write_hold(file, record_, *seat)) pin_hold(file, record_, *seat);
  return seat;
}

Result<std::optional<Seat>> LocalSession::join_again(LockFile& file) {
  const auto seat = seat_of(file, *joined_);
  if (!seat) return std::nullopt;
  KLOCK_TRY(noted, file.try_join(*seat, joiner_of(claim_.token)));
  KLOCK_TRY(closing, file.is_closing());
  return noted && !closing && seat_of(file, *joined_) == seat ? seat : std::nullopt;
}

Result<bool> LocalSession::reclaim_once() {
  KLOCK_CHECK(directory_->prepare());
  KLOCK_TRY(file, LockFile::open(path_, LockFile::Open::create, directory_->access()));
  if (!file) return false;
  KLOCK_CHECK(file->condition());
  KLOCK_CHECK(refuse_foreign(*file));
  KLOCK_TRY(seat, joined_ ? join_again(*file) : hold_again(*file));
  // As in look_back().
  if (!seat || file->is_edited().value_or(true) || !file->is_current().value_or(false)) return false;
  if (const auto stop = joined_ ? std::nullopt : read_stop(*place_.file, record_.id, seat_))
    put_stop(*file, *stop, *seat);
  const std::shared_ptr<LockFile> ours = place_.file;
  leave(place_);  // its waiters follow us now
  place_.file = ours;
  KLOCK_CHECK(ours->become(*file));
  seat_ = *seat;
  return true;
}

// False: the hold is lost. A run that has joined it follows its holder.
bool LocalSession::reclaim() {
  if (!(joined_ ? is_reclaimed(*place_.file, seat_) : claim_.reclaim)) return false;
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
