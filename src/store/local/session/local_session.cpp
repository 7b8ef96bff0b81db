// SPDX-License-Identifier: MIT
#include "store/local/session/local_session.hpp"

#include "store/local/admin/inspect.hpp"
#include "store/local/lockfile/file_ownership.hpp"
#include "store/local/lockfile/waiter_timeout.hpp"

#include <sched.h>
#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

using std::chrono::milliseconds;

// When neither a thread nor a descriptor is left to wait with.
constexpr milliseconds k_poll{50};
// How long a newcomer goes on looking while others close or remove the file.
constexpr int k_yields = 8;
constexpr int k_rounds = 40;
constexpr milliseconds k_pause{2};
// The end of a slot or of another user's hold wakes us, but not if its holder and its guard were both killed.
constexpr milliseconds k_room_poll{250};

// False: interrupted.
bool pause_round(int round, Instant deadline, Interrupt interrupt) {
  if (round < k_yields) {
    sched_yield();
    return true;
  }
  const Instant until = std::min(deadline, BootClock::now() + k_pause);
  return sleep_until(until, interrupt);
}

}  // namespace

LocalSession::LocalSession(std::shared_ptr<const LockDirectory> directory, Markers markers, EventFile events,
                           std::string prefix, Claim claim)
    : directory_(std::move(directory)),
      markers_(std::move(markers)),
      events_(std::move(events)),
      fence_clock_(directory_->path()),
      prefix_(std::move(prefix)),
      claim_(std::move(claim)),
      path_(directory_->file_path(claim_.lock.key)),
      cross_user_(directory_->cross_user(), lock_file_name(claim_.lock.key)) {}

LocalSession::~LocalSession() {
  if (!lease_) leave(place_);
}

void LocalSession::leave(Place& place) {
  if (place.watch) place.watch->abandon();
  if (place.lookout) place.lookout->abandon();
  if (place.file) place.file->drop_all();
  place = Place{};
}

std::vector<int> LocalSession::hold_fds() const {
  if (!lease_) return {};
  return {place_.file->fd(), cross_user_.fd()};
}

Result<Attempt> LocalSession::attempt(bool enqueue, Instant deadline, Interrupt interrupt) {
  if (lease_) return *lease_;
  KLOCK_TRY(completed, is_completed());
  if (completed) return outcome();
  Result<Attempt> result = place_.ticket ? advance(deadline, interrupt) : enter(enqueue, deadline, interrupt);
  if (!enqueue && !lease_ && place_.ticket) withdraw(deadline);
  return result;
}

Result<bool> LocalSession::is_completed() {
  if (!claim_.once) return false;
  KLOCK_TRY(marker, markers_.find(claim_.lock.key, claim_.once->key));
  completed_ = std::move(marker);
  return completed_.has_value();
}

// Of Step::held or Step::completed.
Attempt LocalSession::outcome() {
  if (completed_) return Completed{*completed_};
  const Lease lease = *lease_;
  if (claim_.detached && !lease.joined) detach();
  return lease;
}

// The record keeps the lock from now on.
void LocalSession::detach() {
  lease_.reset();
  cross_user_.leave();
  leave(place_);
  // Otherwise the files of expired holds might never be removed.
  collect_some_garbage(*directory_);
}

// From outside: takes the lock, or a place in the queue.
Result<Attempt> LocalSession::enter(bool enqueue, Instant deadline, Interrupt interrupt) {
  for (int round = 0; round < k_rounds; ++round) {
    if (round > 0 && !pause_round(round, deadline, interrupt)) return Interrupted{};
    KLOCK_TRY(attempt, enter_once(enqueue, deadline, interrupt));
    if (attempt) return *std::move(attempt);
  }
  Busy unsettled;
  unsettled.look_again = BootClock::now() + k_poll;
  return unsettled;
}

// nullopt: the file or its directory is just going away.
Result<std::optional<Attempt>> LocalSession::enter_once(bool enqueue, Instant deadline, Interrupt interrupt) {
  KLOCK_CHECK(directory_->prepare());
  KLOCK_TRY(file, LockFile::open(path_, LockFile::Open::create, directory_->access()));
  if (!file) return std::nullopt;
  KLOCK_CHECK(refuse_foreign(*file));
  auto step = join(*file);
  if (step && *step == Step::busy) step = try_newcomer(*file, enqueue);
  if (!step) {
    file.reset();
    tidy_up(path_);
    return tl::unexpected(std::move(step).error());
  }
  return go_on(std::move(file), *step, enqueue, deadline, interrupt);
}

// After a newcomer's step.
Result<std::optional<Attempt>> LocalSession::go_on(std::shared_ptr<LockFile> file, Step step, bool enqueue,
                                                   Instant deadline, Interrupt interrupt) {
  if (step == Step::again) return std::nullopt;
  if (step == Step::held) {
    place_.file = std::move(file);
    return outcome();
  }
  if (step == Step::completed) {
    file.reset();
    tidy_up(path_);
    return outcome();
  }
  if (!enqueue) {
    KLOCK_TRY(busy, describe_busy(*file));
    if (step == Step::no_room) tidy_up(path_);  // another user has it: we may have made the file
    return Attempt(std::move(busy));
  }
  KLOCK_TRY(full, queue_up(std::move(file)));
  if (full) return Attempt(*std::move(full));
  if (!place_.ticket) return std::nullopt;
  KLOCK_TRY(attempt, advance(deadline, interrupt));
  return std::optional<Attempt>(std::move(attempt));
}

// Takes the lock if nobody holds it or waits for it, except waiters whose turns are over.
Result<LocalSession::Step> LocalSession::try_newcomer(LockFile& file, bool enqueue) {
  KLOCK_TRY(engaged, file.is_engaged());
  if (engaged) {
    KLOCK_TRY(closing, file.is_closing());
    if (closing) return Step::again;
    KLOCK_TRY(frozen, is_queue_frozen(file));
    // A claim that may queue overtakes from inside the queue: the end of its ticket wakes the next waiter.
    if (!frozen || enqueue) return Step::busy;
  }
  KLOCK_TRY(held, take_hold(file));
  if (held) return confirm(file, std::nullopt, engaged);
  KLOCK_TRY(kind, file.hold_kind());
  return kind == ByteLock::shared ? Step::busy : Step::again;
}

// Busy: there is a queue, and it is full. Nothing, and no ticket: the file is about to go, or gone.
Result<std::optional<Busy>> LocalSession::queue_up(std::shared_ptr<LockFile> file) {
  KLOCK_TRY(ticket, file->take_ticket());
  if (!ticket) return std::nullopt;
  const auto condition = file->condition();
  if (!condition || !condition->linked) {
    file->drop_all();
    if (!condition) return tl::unexpected(condition.error());
    return std::nullopt;
  }
  place_ = Place{};
  if (claim_.max_waiters) {
    // Count after taking a ticket, so that two that come at once have a clear order.
    place_.ticket = *ticket;
    auto busy = describe_busy(*file);
    place_ = Place{};
    if (!busy || busy->ahead >= *claim_.max_waiters) {
      file->drop_all();
      tidy_up(path_);
      if (!busy) return tl::unexpected(std::move(busy).error());
      busy->full = true;
      return *std::move(busy);
    }
  }
  place_.file = std::move(file);
  place_.ticket = *ticket;
  // A full disk must not keep us from waiting.
  (void)write_wait(*place_.file, {.ticket = *ticket,
                                  .who = claim_.who,
                                  .mode = claim_.mode,
                                  .since_ns = BootClock::now().time_since_epoch().count(),
                                  .process = getpid()});
  return std::nullopt;
}

// In the queue: takes the lock if it is our turn, else goes to sleep on whoever is before us.
Result<Attempt> LocalSession::advance(Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(step, reach_hold());
  if (step == Step::held || step == Step::completed) return outcome();
  KLOCK_TRY(moving, must_move());
  if (moving) return move(deadline, interrupt);
  KLOCK_TRY(busy, describe_busy(*place_.file));
  const Instant now = BootClock::now();
  place_.cooldown = step == Step::cooldown;
  place_.no_room = step == Step::no_room;
  if (place_.watch) {
    busy.look_again = k_never;
  } else if (step == Step::blind) {
    busy.look_again = std::min(busy.look_again, now + k_poll);
  } else if (place_.no_room) {
    busy.look_again = std::min(busy.look_again, now + k_room_poll);
  } else if (!place_.cooldown) {
    busy.look_again = now + k_pause;
  }
  return busy;
}

Result<LocalSession::Step> LocalSession::reach_hold() {
  LockFile& file = *place_.file;
  bool mine = false;
  if (std::exchange(place_.overtake, false)) {
    KLOCK_TRY(taken, take_hold(file));
    mine = taken;
    if (mine) record_overtaken(file, place_.idle);
  }
  if (mine && place_.watch) {
    place_.watch->abandon();  // it sleeps on another's ticket: no byte of ours
    place_.watch.reset();
  }
  if (place_.watch) {
    if (!place_.watch->finished()) return Step::busy;
    mine = place_.watch->took_byte();
    const bool failed = place_.watch->failed();
    place_.watch.reset();
    if (failed) return Step::blind;
  }
  if (!mine) {
    KLOCK_TRY(before, file.last_ticket_before(*place_.ticket));
    if (before) {
      return sleep_on(LockFile::ticket_byte(*before), ByteWatch::For::learn);
    }
    // While another user holds the lock we come here often. If we were frozen with `hold`, our whole queue
    // would stop.
    if (place_.no_room && !others_leave_room(claim_.mode)) return Step::no_room;
    KLOCK_TRY(taken, take_hold(file));
    if (!taken)
      return sleep_on(LockFile::hold_byte(), alone() ? ByteWatch::For::take : ByteWatch::For::share);
  }
  KLOCK_TRY(step, confirm(file, place_.ticket));
  if (step == Step::joined) return sleep_on(LockFile::join_bytes(), ByteWatch::For::learn);
  return step;
}

LocalSession::Step LocalSession::sleep_on(ByteRange byte, ByteWatch::For what) {
  place_.watch = ByteWatch::start(place_.file, byte, what);
  return place_.watch ? Step::busy : Step::blind;
}

// The kernel gave us `hold`: makes it a lease if the file still counts and nothing else is in the way; else
// gives it back.
Result<LocalSession::Step> LocalSession::confirm(LockFile& file, std::optional<Ticket> ticket, bool beside) {
  // Another program may have written to it while we waited.
  auto step =
      (ticket ? refuse_foreign(file) : Status()).and_then([&] { return get_in(file, ticket, beside); });
  if (step && *step == Step::held) return step;
  if (step && *step == Step::joined && alone()) (void)note_left(file, k_exclusive_index);
  lease_.reset();
  index_ = k_exclusive_index;
  file.drop_hold();
  return step;
}

Result<LocalSession::Step> LocalSession::get_in(LockFile& file, std::optional<Ticket> ticket, bool beside) {
  if (ticket && alone()) KLOCK_CHECK(file.try_flag_ticket(*ticket));
  KLOCK_TRY(condition, file.condition());
  if (!condition.linked) return Step::again;
  const auto last = condition.size > 0 ? read_hold(file) : std::nullopt;
  if (last && reserved_until(file, *last)) return Step::cooldown;
  if (alone() && condition.size > 0 && is_reserved_against(file, Mode::exclusive)) return Step::cooldown;
  // Before our record is written: a waiter is not to be seen as the holder.
  if (ticket && !others_leave_room(claim_.mode)) return Step::no_room;
  KLOCK_TRY(sat, sit_down(file));
  if (sat != Step::held) return sat;
  const auto before = alone() ? last : read_hold(file, index_);
  KLOCK_CHECK(write_record(file, last));
  auto step = look_back(file, ticket || beside);
  if (step == Step::held) step = exclude_others();
  if (step != Step::held) {
    (void)(before ? write_hold(file, *before, index_) : clear_hold(file, index_));
    return step;
  }
  if (ticket && !alone()) {
    file.drop_ticket(*ticket);
    place_.ticket.reset();
  }
  return Step::held;
}

// Before our record is written.
Result<LocalSession::Step> LocalSession::sit_down(LockFile& file) {
  KLOCK_TRY(joined, is_joined(file));
  if (joined) return Step::joined;
  if (!alone()) {
    KLOCK_TRY(index, take_index(file, claim_.mode, claim_.slots));
    if (!index) return Step::no_room;
    index_ = *index;
  }
  KLOCK_TRY(completed, is_completed());
  return completed ? Step::completed : Step::held;
}

// With our record written.
Result<LocalSession::Step> LocalSession::look_back(const LockFile& file, bool past_the_queue) {
  // Others may have priority: an administrator who removes the last hold, or, for a newcomer, whoever queued
  // up while the last holder was still there. Check only now, with our record written:
  // 1. the administrator locks `edit` and finds the last holder's record, and `hold` taken: by us  2. we
  // write our record  3. the administrator unlinks the file. One who locks `edit` after this check finds our
  // record. The same goes for a run that joins the last hold: it notes itself before it reads the record.
  KLOCK_TRY(contested, past_the_queue ? file.is_edited() : file.is_contested());
  if (contested) return Step::again;
  KLOCK_TRY(joined, is_joined(file));
  return joined ? Step::joined : Step::held;
}

// Whether joined runs keep a hold that conflicts with ours.
Result<bool> LocalSession::is_joined(const LockFile& file) const {
  if (alone()) return file.is_joined();
  KLOCK_TRY(joined, file.is_joined(k_exclusive_index));
  if (joined || claim_.mode == Mode::shared || index_ == k_exclusive_index) return joined;
  return file.is_joined(index_);
}

Status LocalSession::write_record(LockFile& file, const std::optional<HoldRecord>& last) {
  const Instant now = BootClock::now();
  HoldRecord record;
  record.id = claim_.token.id();
  record.proof = proof_of(claim_.token);
  record.name = claim_.lock.name;
  record.key = claim_.lock.key;
  if (record.key != prefix_ + record.name) record.prefix = prefix_;
  record.who = claim_.who;
  record.mode = claim_.mode;
  record.slots = claim_.slots;
  record.since_wall_ms = wall_ms();
  record.acquired_ns = now.time_since_epoch().count();
  KLOCK_TRY(fence, next_fence(file, claim_.mode, last ? last->fence : 0, fence_clock_));
  record.fence = fence.value;
  record.reclaims = claim_.reclaim;
  record.detached = claim_.detached;
  const Instant end = claim_.detached ? now + claim_.ttl : k_never;
  if (claim_.detached) reserve(record, end);
  auto written = write_hold(file, record, index_);
  if (!written && claim_.detached) {
    written.error().hint = "a hold without a process needs room there; 'klock run' does not";
    return written;
  }
  lease_ = Lease{now, end, record.fence};
  lease_->fence_restarted = fence.restarted;
  if (!written) {
    pin_hold(file, record, index_);
    lease_->unwritten = written.error().what;
  }
  record_ = std::move(record);
  return {};
}

// Whether to move to the new file: ours was removed, and no waiter in it is ahead of us.
Result<bool> LocalSession::must_move() {
  KLOCK_TRY(current, place_.file->is_current());
  if (current || awaits_return()) return false;
  KLOCK_TRY(before, place_.file->last_ticket_before(*place_.ticket));
  if (!before) return true;
  KLOCK_TRY(holder, place_.file->holder_ticket());
  return holder == before;
}

// 1. queue up in the new file  2. leave the old one: that wakes the next, who comes after us. This keeps the
// order.
Result<Attempt> LocalSession::move(Instant deadline, Interrupt interrupt) {
  Place old = std::exchange(place_, Place{});
  Result<Attempt> result = enter(true, deadline, interrupt);
  leave(old);
  return result;
}

void LocalSession::withdraw(Instant) {
  if (lease_ || !place_.file) return;
  const std::shared_ptr<LockFile> file = place_.file;
  leave(place_);
  // The holder may have given up removing the file because of our ticket: the last to leave removes it.
  tidy_up(path_);
  cross_user_.tidy();
}

}  // namespace klock
