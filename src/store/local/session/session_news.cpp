// SPDX-License-Identifier: MIT
// The part of a session that sleeps: LocalSession::wait_for_change.
#include "store/local/lockfile/waiter_timeout.hpp"
#include "store/local/session/local_session.hpp"
#include "util/system_calls.hpp"

#include <poll.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

namespace klock {
namespace {

// How often to look at the file where nothing wakes us.
constexpr std::chrono::seconds k_slice{1};
// The same when we can be woken: only to keep the file's date fresh.
constexpr std::chrono::minutes k_freshen{10};
// An order to one reader wakes all of them. So after a change that was not for us we let further ones gather:
// at first for this long, and up to k_slice while they keep coming.
constexpr std::chrono::milliseconds k_gather{50};

// The kinds of all events that have come.
std::uint32_t drain(int fd) {
  std::array<char, 4096> events;
  std::uint32_t kinds = 0;
  for (ssize_t size = 0; (size = read(fd, events.data(), events.size())) > 0;)
    for (std::size_t at = 0; at < static_cast<std::size_t>(size); at += sizeof(inotify_event)) {
      inotify_event event{};
      std::memcpy(&event, events.data() + at, sizeof event);
      kinds |= event.mask;
      at += event.len;
    }
  return kinds;
}

}  // namespace

// Not IN_MODIFY: each new waiter writes to the file. An order to stop also touches its times: IN_ATTRIB, as
// unlink does.
void LocalSession::watch_changes() {
  constexpr std::uint32_t k_changes = IN_ATTRIB | IN_DELETE_SELF | IN_MOVE_SELF;
  const auto watch = [&](const std::string& path, std::uint32_t kinds) {
    return inotify_add_watch(place_.changes.get(), path.c_str(), kinds | IN_DONT_FOLLOW) >= 0;
  };
  if (!place_.file) return;
  if (!place_.changes) {
    place_.changes.reset(inotify_init1(IN_CLOEXEC | IN_NONBLOCK));
    if (!watch(path_, k_changes)) return place_.changes.reset();
  }
  // Each time: the common file may be another one by now.
  if (cross_user_.fd() >= 0) {
    if (!watch(cross_user_.path(), k_changes) || !watch(directory_->cross_user(), IN_MOVE_SELF))
      place_.changes.reset();
  } else if (place_.no_room && !lease_) {
    watch(cross_user_.path(), k_changes | IN_CLOSE_NOWRITE);
  }
}

// Whether renew() or attempt() would report something new.
Result<bool> LocalSession::has_changed() {
  if (!lease_) {
    KLOCK_TRY(moving, must_move());
    if (moving) return true;
    return may_overtake();
  }
  KLOCK_TRY(current, is_file_current());
  if (!current || cross_user_.has_vanished()) return true;
  place_.file->keep_fresh(BootClock::now() + k_freshen);
  if (stop_reported_ && release_reported_) return false;
  const auto stop = read_stop_request();
  return stop && !(stop->request.released ? release_reported_ : stop_reported_);
}

// Whether the holders and the waiters ahead leave room for us, so that only a frozen waiter blocks us.
Result<bool> LocalSession::is_open_to_us(const LockFile& file) {
  KLOCK_TRY(kind, file.hold_kind());
  if (kind && (kind == ByteLock::exclusive || alone())) return false;
  if (is_reserved_against(file, claim_.mode)) return false;
  KLOCK_TRY(joined, alone() ? file.is_joined() : file.is_joined(k_exclusive_index));
  if (joined) return false;
  if (claim_.mode == Mode::slots) {
    KLOCK_TRY(room, has_free_slot(file, claim_.slots));
    if (!room) return false;
  }
  if (!others_leave_room(claim_.mode)) return false;
  if (alone()) return true;
  KLOCK_TRY(before, file.tickets_before(place_.ticket.value_or(LockFile::k_ticket_limit)));
  for (const Ticket other : before) {
    const auto wait = read_wait(file, other);
    if (wait && (wait->mode != Mode::exclusive || wait->overtaken)) continue;
    // A writer ahead of us gets its turn only when nobody has the lock at all.
    KLOCK_TRY(kept, file.is_joined());
    if (!kind && !kept && !is_reserved_against(file, Mode::exclusive) && others_leave_room(Mode::exclusive))
      break;
    // Until then it sleeps, so only the kernel knows whether it is frozen.
    if (!wait || !is_known_to_be_stopped(*wait, claim_.who.origin)) return false;
  }
  return true;
}

// Waiters behind a frozen one take the lock in their own order: see waiter_timeout.hpp.
Result<bool> LocalSession::may_overtake() {
  place_.overtake_at = k_never;
  if (!place_.ticket) return false;
  show_alive(*place_.file, *place_.ticket);
  const Instant now = BootClock::now();
  const Instant last_look = std::exchange(place_.looked_at, now);
  // We are first, and wait for something that has no byte to sleep on.
  if (place_.cooldown && !is_reserved_against(*place_.file, claim_.mode)) return true;
  KLOCK_TRY(open, is_open_to_us(*place_.file));
  if (!open) {
    place_.idle.clear();
    return false;
  }
  if (place_.no_room) return true;
  KLOCK_TRY(before, place_.file->tickets_before(*place_.ticket));
  const Offers offers = offer_lock(*place_.file, before, now, claim_.who.origin);
  if (before != place_.idle) {
    place_.idle = std::move(before);
    // A time before our last check was recorded by a waiter that could take the lock then; we could not.
    place_.idle_since = std::max(last_look, offers.since);
  }
  if (place_.idle.empty()) return false;
  const Duration turns = total_timeout(*place_.file, place_.idle, claim_.who.origin);
  place_.overtake_at = std::max(place_.idle_since + turns, offers.answers_due);
  place_.overtake = now >= place_.overtake_at;
  return place_.overtake;
}

// For a newcomer: whether all waiters have missed their turns. It may leave before that, but the turns that
// it starts count for the next newcomer.
Result<bool> LocalSession::is_queue_frozen(LockFile& file) {
  KLOCK_TRY(open, is_open_to_us(file));
  if (!open) return false;
  KLOCK_TRY(waiters, file.tickets_before(LockFile::k_ticket_limit));
  const Instant now = BootClock::now();
  const Offers offers = offer_lock(file, waiters, now, claim_.who.origin);
  if (waiters.empty() || !offers.all_written || now < offers.answers_due) return false;
  if (now < offers.since + total_timeout(file, waiters, claim_.who.origin)) return false;
  record_overtaken(file, waiters);
  return true;
}

// A long queue may be served between two of our looks.
void LocalSession::post_lookout(const std::vector<Ticket>& before) {
  if (place_.lookout || before.size() <= k_near) return;
  const Ticket last_far = before[before.size() - k_near - 1];
  place_.lookout = ByteWatch::start(place_.file, LockFile::ticket_byte(last_far), ByteWatch::For::learn);
}

// The lookout's ticket is gone: served, or it has given up.
Status LocalSession::move_up() {
  const bool failed = std::exchange(place_.lookout, nullptr)->failed();
  if (failed || lease_) return {};
  KLOCK_TRY(before, place_.file->tickets_before(*place_.ticket));
  place_.ahead = before.size();
  post_lookout(before);
  return {};
}

bool LocalSession::is_behind() const {
  return !lease_ && place_.ahead > 0;
}

// When to look at the file though nothing wakes us. While we sleep, all waiters ahead of us may leave except
// a frozen one. So we check often near the front, and less often the further back we are.
Instant LocalSession::next_look() const {
  const Instant now = BootClock::now();
  if (place_.move_at != k_never) return now + k_near_slice;
  if (!is_behind()) return now + (place_.changes ? Duration(k_freshen) : k_slice);
  if (place_.ahead <= k_near && !place_.behind_holder)
    return std::min(now + k_near_slice, place_.overtake_at);
  return std::min(now + far_slice(place_.ahead), place_.overtake_at);
}

Result<Wake> LocalSession::wait_for_change(Instant until, Interrupt interrupt) {
  // The first two in the queue, as the second may become the first without waking. inotify instances are
  // scarce.
  if (lease_ || (place_.ticket && place_.ahead <= 1)) {
    if (!lease_ && place_.watch && BootClock::now() < place_.watch_from) {
      KLOCK_TRY(wake, sleep_until_change(std::min(until, place_.watch_from), interrupt));
      if (wake != Wake::timeout || until <= place_.watch_from) return wake;
    }
    watch_changes();
  }
  return sleep_until_change(until, interrupt);
}

Result<Wake> LocalSession::sleep_until_change(Instant until, Interrupt interrupt) {
  // After the watch is set, or a change just before it would be missed.
  bool look = place_.file != nullptr;
  Instant listen_from{};
  Duration gather = k_gather;
  for (;;) {
    if (look) {
      KLOCK_TRY(changed, has_changed());
      if (changed) return Wake::changed;
      look = false;
    }
    const bool listens = BootClock::now() >= listen_from;
    const Instant slice =
        std::min({until, place_.file ? next_look() : k_never, listens ? k_never : listen_from});
    std::array<pollfd, 4> fds{pollfd{interrupt.fd, POLLIN, 0},
                              pollfd{place_.watch ? place_.watch->event_fd() : -1, POLLIN, 0},
                              pollfd{listens ? place_.changes.get() : -1, POLLIN, 0},
                              pollfd{place_.lookout ? place_.lookout->event_fd() : -1, POLLIN, 0}};
    const int ready = poll_or_exit(fds, poll_timeout(slice));
    if (ready > 0) {
      if (fds[0].revents != 0) return Wake::interrupted;
      if (fds[1].revents != 0) return Wake::changed;
      const std::uint32_t changes = drain(place_.changes.get());
      look = changes != 0;
      if (look && lease_ && !alone()) {
        const Instant woken = BootClock::now();
        gather = woken < listen_from + gather ? std::min<Duration>(4 * gather, k_slice) : k_gather;
        listen_from = woken + gather;
      }
      // The hold may end earlier than announced. But ignore closes: every reader of the common file causes
      // one.
      if (!lease_ && (changes & ~std::uint32_t{IN_CLOSE_NOWRITE}) != 0) return Wake::changed;
      if (fds[3].revents != 0) KLOCK_CHECK(move_up());
    }
    const Instant now = BootClock::now();
    if (until != k_never && now >= until) return Wake::timeout;
    if (place_.file && listens && now >= slice) look = true;
  }
}

}  // namespace klock
