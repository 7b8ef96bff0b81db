// SPDX-License-Identifier: MIT
#include "store/local/session/queue_place.hpp"

#include "store/local/lockfile/holder_table.hpp"
#include "store/local/lockfile/waiter_timeout.hpp"
#include "util/system_calls.hpp"

#include <poll.h>

#include <algorithm>
#include <array>
#include <utility>

namespace klock {
namespace {

// Whether a reader or slot claim has to stay behind an exclusive waiter. `is_held` tells whether a process
// holds the lock.
Result<bool> is_behind_writer(const LocalClaim& local, CrossUserLock& cross_user, const LockFile& file,
                              Ticket ours, bool is_held) {
  bool is_first = true;
  for (Ticket from = 0;;) {
    KLOCK_TRY(other, file.first_ticket_from(from));
    if (!other || *other >= ours) break;
    from = *other + 1;
    const auto wait = read_wait(file, *other);
    if (wait && wait->overtaken) continue;
    // Nobody is overtaken while the first waiter may still answer, so the rest of a long queue can stay
    // unread.
    if (std::exchange(is_first, false) && wait && wait->mode != Mode::exclusive &&
        may_still_answer(*wait, local.claim.who.origin))
      break;
    if (wait && wait->mode != Mode::exclusive) continue;
    // The timeout of an exclusive waiter ahead of us runs only while nobody has the lock at all.
    KLOCK_TRY(kept, file.is_joined());
    if (!is_held && !kept && !is_reserved_against(file, Mode::exclusive) &&
        local.others_leave_room(cross_user, Mode::exclusive))
      break;
    // While the lock is taken, that waiter sleeps, so only /proc can tell whether it is frozen.
    if (!wait || !is_known_to_be_stopped(*wait, local.claim.who.origin)) return true;
  }
  return false;
}

// Whether the holders and the waiters ahead leave room for us, so that only a frozen waiter can be in our
// way.
Result<bool> is_open_to_us(const LocalClaim& local, CrossUserLock& cross_user, const LockFile& file,
                           Ticket ours) {
  KLOCK_TRY(kind, file.hold_kind());
  if (kind && (kind == ByteLock::exclusive || local.is_exclusive())) return false;
  if (is_reserved_against(file, local.claim.mode)) return false;
  KLOCK_TRY(joined, local.is_exclusive() ? file.is_joined() : file.is_joined(k_exclusive_index));
  if (joined) return false;
  if (local.claim.mode == Mode::slots) {
    KLOCK_TRY(room, has_free_slot(file, local.claim.slots));
    if (!room) return false;
  }
  if (!local.others_leave_room(cross_user, local.claim.mode)) return false;
  if (local.is_exclusive()) return true;
  KLOCK_TRY(behind, is_behind_writer(local, cross_user, file, ours, kind.has_value()));
  return !behind;
}

}  // namespace

void QueuePlace::leave() {
  abandon_watches();
  if (file) file->drop_all();
  *this = QueuePlace{};
}

void QueuePlace::abandon_watches() {
  if (watch) watch->abandon();
  if (front_watch) front_watch->abandon();
  front_notice.reset();
}

void QueuePlace::watch_front(const std::vector<Ticket>& before) {
  if (front_watch || before.size() <= k_near) return;
  const Ticket last_far = before[before.size() - k_near - 1];
  front_watch = ByteWatch::start(file, LockFile::ticket_byte(last_far), ByteWatch::For::learn);
  // We listen before we read the record, or an overtaking between the two would be missed.
  front_notice = listen_for_overtaking(*file, last_far);
  const auto wait = read_wait(*file, last_far);
  front_overtaken = wait && wait->overtaken;
}

bool QueuePlace::is_near() const {
  return ahead <= k_near || front_overtaken;
}

// Updates our position after the waiter that `front_watch` waited for has been served, or has given up.
Status QueuePlace::move_up() {
  const bool failed = std::exchange(front_watch, nullptr)->failed();
  front_notice.reset();
  if (failed) return {};
  KLOCK_TRY(before, file->tickets_before(*ticket));
  ahead = before.size();
  watch_front(before);
  return {};
}

Result<bool> QueuePlace::must_move() {
  KLOCK_TRY(current, file->is_current());
  if (current || awaits_reclaim()) return false;
  KLOCK_TRY(before, file->last_ticket_before(*ticket));
  if (!before) return true;
  KLOCK_TRY(holder, file->holder_ticket());
  return holder == before;
}

// Whether to stay in the removed file because its holder may still reclaim the lock. A waiter that moved to
// the new file first would take the lock from that holder.
bool QueuePlace::awaits_reclaim() {
  std::vector<HolderIndex> indexes = file->indexes().value_or(std::vector<HolderIndex>());
  if (file->hold_kind().value_or(std::nullopt) == ByteLock::exclusive) indexes.push_back(k_exclusive_index);
  const Instant now = BootClock::now();
  move_at = std::min(move_at, now + k_reclaim_time);
  return now < move_at && std::any_of(indexes.begin(), indexes.end(),
                                      [&](HolderIndex index) { return is_reclaiming(*file, index); });
}

// When to check the file next if nothing wakes us. While we sleep, all waiters ahead of us may leave except a
// frozen one. So we check often near the front, and less often the further back we are.
Instant QueuePlace::next_check() const {
  const Instant now = BootClock::now();
  if (move_at != k_never) return now + k_near_slice;
  if (ahead == 0) return now + events.poll_interval();
  if (is_near() && !behind_holder) return std::min(now + k_near_slice, overtake_at);
  return std::min(now + far_slice(ahead), overtake_at);
}

// Whether to try for the lock now although no byte has woken us. Waiters behind a frozen waiter take the lock
// in their own order: see waiter_timeout.hpp.
Result<bool> QueuePlace::may_overtake(const LocalClaim& local, CrossUserLock& cross_user) {
  overtake_at = k_never;
  if (!ticket) return false;
  show_alive(*file, *ticket);
  const Instant now = BootClock::now();
  const Instant last_check = std::exchange(checked_at, now);
  // We are first and were waiting for a reservation, whose end unlocks no byte that could wake us.
  if (cooldown && !is_reserved_against(*file, local.claim.mode)) return true;
  KLOCK_TRY(open, is_open_to_us(local, cross_user, *file, *ticket));
  if (!open) {
    idle.clear();
    return false;
  }
  if (no_room) return true;
  KLOCK_TRY(before, file->tickets_before(*ticket));
  const Offers offers = offer_lock(*file, before, now, local.claim.who.origin);
  if (before != idle) {
    idle = std::move(before);
    // Count from our last check at the earliest. An older offer was made by another process, for which the
    // lock was free at a time when it was not yet free for us.
    idle_since = std::max(last_check, offers.since);
  }
  if (idle.empty()) return false;
  // Whatever lies beyond our next check is counted then.
  const Duration timeouts = total_timeout(*file, idle, next_check() - idle_since);
  overtake_at = std::max(idle_since + timeouts, offers.answers_due);
  overtake = now >= overtake_at;
  return overtake;
}

Result<bool> is_queue_frozen(const LocalClaim& local, CrossUserLock& cross_user, LockFile& file) {
  KLOCK_TRY(open, is_open_to_us(local, cross_user, file, LockFile::k_ticket_limit));
  if (!open) return false;
  KLOCK_TRY(waiters, file.tickets_before(LockFile::k_ticket_limit));
  const Instant now = BootClock::now();
  const Offers offers = offer_lock(file, waiters, now, local.claim.who.origin);
  if (waiters.empty() || !offers.all_written || now < offers.answers_due) return false;
  const Duration elapsed = now - offers.since;
  if (elapsed < total_timeout(file, waiters, elapsed)) return false;
  record_overtaken(file, waiters);
  return true;
}

Result<Wake> QueuePlace::wait_for_change(const LocalClaim& local, CrossUserLock& cross_user, Instant until,
                                         Interrupt interrupt) {
  // Only a waiter with at most one ticket ahead gets an inotify instance. The waiter behind that one ticket
  // needs it because it may become the first without being woken.
  if (ticket && ahead <= 1) {
    if (watch && BootClock::now() < watch_from) {
      KLOCK_TRY(wake, sleep(local, cross_user, std::min(until, watch_from), interrupt));
      if (wake != Wake::timeout || until <= watch_from) return wake;
    }
    // A reservation may have been shortened between the last attempt and the start of the watch.
    if (cooldown && events.fd() < 0 && events.open(local.path)) return Wake::changed;
    // The cross-user file is added each time, as it may have been replaced since the last call.
    if (events.open(local.path) && no_room)
      events.add(cross_user.path(), FileEvents::k_changes | IN_CLOSE_NOWRITE);
  }
  return sleep(local, cross_user, until, interrupt);
}

Result<Wake> QueuePlace::sleep(const LocalClaim& local, CrossUserLock& cross_user, Instant until,
                               Interrupt interrupt) {
  // The first check comes after the watches are set, or a change just before them would be missed. A waiter
  // far back has no inotify watch, and keeps its pace even through the many short waits of --one-of.
  for (bool must_check = file && (is_near() || BootClock::now() >= check_at);;) {
    if (std::exchange(must_check, false)) {
      KLOCK_TRY(moving, must_move());
      KLOCK_TRY(may_go, moving ? Result<bool>(true) : may_overtake(local, cross_user));
      if (may_go) return Wake::changed;
      check_at = k_never;
    }
    check_at = file ? std::min(check_at, next_check()) : k_never;
    const Instant slice = std::min(until, check_at);
    std::array<pollfd, 5> fds{
        pollfd{interrupt.fd, POLLIN, 0}, pollfd{watch ? watch->event_fd() : -1, POLLIN, 0},
        pollfd{events.fd(), POLLIN, 0}, pollfd{front_watch ? front_watch->event_fd() : -1, POLLIN, 0},
        pollfd{front_notice.get(), POLLIN, 0}};
    if (poll_or_exit(fds, poll_timeout(slice)) > 0) {
      if (fds[0].revents != 0) return Wake::interrupted;
      if (fds[1].revents != 0) return Wake::changed;
      const std::uint32_t changes = events.drain();
      // A changed file may mean that the holder's reservation ends earlier than we expected, so the caller
      // makes a new attempt. IN_CLOSE_NOWRITE alone only makes us check the lock here, because every process
      // that reads the cross-user file causes that event.
      if ((changes & ~std::uint32_t{IN_CLOSE_NOWRITE}) != 0) return Wake::changed;
      must_check = changes != 0;
      if (fds[4].revents != 0) {
        front_notice.reset();
        front_overtaken = true;
      }
      if (fds[3].revents != 0) KLOCK_CHECK(move_up());
    }
    const Instant now = BootClock::now();
    if (until != k_never && now >= until) return Wake::timeout;
    must_check |= file && now >= slice;
  }
}

}  // namespace klock
