// SPDX-License-Identifier: MIT
#include "store/local/session/local_acquisition.hpp"

#include "store/local/admin/inspect.hpp"
#include "store/local/history/pauses.hpp"
#include "store/local/lockfile/file_ownership.hpp"
#include "store/local/lockfile/waiter_timeout.hpp"
#include "store/local/session/kernel_hold.hpp"
#include "store/local/session/token_hold.hpp"

#include <fcntl.h>
#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <array>

namespace klock {
namespace {

using std::chrono::milliseconds;

// How often a waiter polls if it cannot get a thread or a descriptor to wait with.
constexpr milliseconds k_poll{50};
// While others are removing the file, a newcomer tries k_passes times. Between the first k_yields tries it
// only yields the processor; before each later one it sleeps for k_pause.
constexpr int k_yields = 8;
constexpr int k_passes = 40;
constexpr milliseconds k_pause{2};
// How often to poll for a free slot or for the end of another user's hold. A release wakes us, but nothing
// does if the holder and its guard were both killed.
constexpr milliseconds k_room_poll{250};

// Waits before the next pass. Returns false if the wait was interrupted.
bool pause_before(int pass, Instant deadline, Interrupt interrupt) {
  if (pass < k_yields) {
    sched_yield();
    return true;
  }
  const Instant until = std::min(deadline, BootClock::now() + k_pause);
  return sleep_until(until, interrupt);
}

// An abandoned watch may still get the byte that it waits for. If this process forks a keeper for another
// lock (--one-of) and exits just then, the keeper's copy of the descriptor would keep that byte locked. So a
// pipe takes the descriptor's place, and the file stays open only until the watch's system call returns.
void close_under_watch(LockFile& file) {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return;
  close(ends[1]);
  static_cast<void>(file.become(LockFile({}, Fd(ends[0]))));
}

}  // namespace

LocalAcquisition::~LocalAcquisition() {
  if (!lease()) place_.leave();
}

std::unique_ptr<Hold> LocalAcquisition::take_hold() {
  if (!lease()) return std::make_unique<TokenHold>(local_);
  place_.abandon_watches();
  return std::make_unique<KernelHold>(local_, std::move(place_.file), std::move(place_.events),
                                      std::move(admission_.state()));
}

Result<Attempt> LocalAcquisition::attempt(bool enqueue, Instant deadline, Interrupt interrupt) {
  if (lease()) return *lease();
  goes_on_waiting_ = enqueue;
  KLOCK_TRY(completed, admission_.is_completed());
  if (completed) return outcome();
  if (!local_->claim.ignores_pause) pause_ = binding_pause(local_->marks, local_->claim.lock, local_->prefix);
  if (pause_ && place_.ticket) return Busy{.pause = pause_};
  Result<Attempt> result = place_.ticket ? advance(deadline, interrupt) : enter(enqueue, deadline, interrupt);
  if (!enqueue && !lease() && place_.ticket) cancel({}, deadline);
  return result;
}

// The result of an attempt that has ended with Step::held or Step::completed.
Attempt LocalAcquisition::outcome() {
  if (admission_.completed()) return Completed{*admission_.completed()};
  const Lease granted = *lease();
  if (local_->claim.detached && !granted.joined) detach();
  return granted;
}

// Gives up our kernel locks; from now on the record alone keeps the lock.
void LocalAcquisition::detach() {
  lease().reset();
  cross_user().leave();
  place_.leave();
  // No process removes the file when a detached hold expires, so remove some expired files now.
  collect_some_garbage(*local_->directory);
}

// For a claim that has no ticket yet: takes the lock if possible, and otherwise, with `enqueue`, a place in
// the queue.
Result<Attempt> LocalAcquisition::enter(bool enqueue, Instant deadline, Interrupt interrupt) {
  for (int pass = 0; pass < k_passes; ++pass) {
    if (pass > 0 && !pause_before(pass, deadline, interrupt)) return Interrupted{};
    KLOCK_TRY(attempt, enter_once(enqueue, deadline, interrupt));
    if (attempt) return *std::move(attempt);
  }
  Busy unsettled;
  unsettled.retry_at = BootClock::now() + k_poll;
  return unsettled;
}

// One try of enter(). Returns nullopt if the caller must try again, as another process is just changing or
// removing the file or its directory.
Result<std::optional<Attempt>> LocalAcquisition::enter_once(bool enqueue, Instant deadline,
                                                            Interrupt interrupt) {
  KLOCK_CHECK(local_->directory->prepare());
  auto opened = LockFile::open(local_->path, LockFile::Open::create, local_->directory->access());
  if (!opened && opened.error().kind == ErrorKind::refused)
    return local_->directory->unusable(opened.error());
  KLOCK_TRY(file, std::move(opened));
  if (!file) return std::nullopt;
  KLOCK_CHECK(refuse_foreign(*file));
  auto step = admission_.join(*file);
  const bool is_newcomer = step && *step == Step::busy;
  if (is_newcomer && !pause_) step = try_newcomer(*file, enqueue);
  if (!step || (is_newcomer && pause_)) {
    file.reset();
    tidy_up(local_->path);
    KLOCK_CHECK(step);
    return Attempt(Busy{.pause = pause_});
  }
  return after_newcomer_step(std::move(file), *step, enqueue, deadline, interrupt);
}

// Takes the lock without queueing, if no holder conflicts with us and nobody waits. A claim that will not
// queue (`enqueue` is false) also overtakes waiters whose timeouts have all run out.
Result<Step> LocalAcquisition::try_newcomer(LockFile& file, bool enqueue) {
  KLOCK_TRY(engaged, file.is_held_or_contested());
  if (engaged) {
    KLOCK_TRY(closing, file.is_closing());
    if (closing) return Step::again;
    KLOCK_TRY(frozen, is_queue_frozen(*local_, cross_user(), file));
    // A claim that may queue overtakes from inside the queue, because unlocking its ticket later is what
    // wakes the next waiter.
    if (!frozen || enqueue) return Step::busy;
  }
  KLOCK_TRY(held, local_->try_hold_byte(file));
  if (held) return admission_.admit(file, std::nullopt, engaged);
  KLOCK_TRY(kind, file.hold_kind());
  return kind == ByteLock::shared ? Step::busy : Step::again;
}

// Acts on the result of join() or try_newcomer(). Returns nullopt if the caller must try again.
Result<std::optional<Attempt>> LocalAcquisition::after_newcomer_step(std::shared_ptr<LockFile> file,
                                                                     Step step, bool enqueue,
                                                                     Instant deadline, Interrupt interrupt) {
  if (step == Step::again) return std::nullopt;
  if (step == Step::held) {
    place_.file = std::move(file);
    return outcome();
  }
  if (step == Step::completed) {
    file.reset();
    tidy_up(local_->path);
    return outcome();
  }
  if (!enqueue) {
    KLOCK_TRY(busy, describe_busy(*file));
    // Step::no_room can mean that another user holds the lock. Then we may have created the file in vain;
    // tidy_up() removes it only if it is unused.
    if (step == Step::no_room) tidy_up(local_->path);
    return Attempt(std::move(busy));
  }
  KLOCK_TRY(full, queue_up(std::move(file)));
  if (full) return Attempt(*std::move(full));
  if (!place_.ticket) return std::nullopt;
  KLOCK_TRY(attempt, advance(deadline, interrupt));
  return std::optional<Attempt>(std::move(attempt));
}

// Takes a ticket and sets place_.ticket. Returns Busy if the queue is full (Claim::max_waiters), and nullopt
// otherwise. If place_.ticket stays unset, the file is being changed or is gone, and the caller must try
// again.
Result<std::optional<Busy>> LocalAcquisition::queue_up(std::shared_ptr<LockFile> file) {
  KLOCK_TRY(ticket, file->take_ticket());
  if (!ticket) return std::nullopt;
  const auto condition = file->condition();
  if (!condition || !condition->linked) {
    file->drop_all();
    if (!condition) return Unexpected(condition.error());
    return std::nullopt;
  }
  place_ = QueuePlace{};
  if (local_->claim.max_waiters) {
    // Count the waiters after taking a ticket, so that two claims that arrive at once have a clear order.
    place_.ticket = *ticket;
    auto busy = describe_busy(*file);
    place_ = QueuePlace{};
    if (!busy || busy->ahead >= *local_->claim.max_waiters) {
      file->drop_all();
      tidy_up(local_->path);
      if (!busy) return Unexpected(std::move(busy).error());
      busy->full = true;
      return *std::move(busy);
    }
  }
  place_.file = std::move(file);
  place_.ticket = *ticket;
  // A full disk must not keep us from waiting.
  (void)write_wait(*place_.file, {.ticket = *ticket,
                                  .who = local_->claim.who,
                                  .mode = local_->claim.mode,
                                  .since_ns = BootClock::now().time_since_epoch().count(),
                                  .process = getpid()});
  return std::nullopt;
}

// For a claim that has a ticket: takes the lock if possible, and otherwise sets up the wait for whoever is
// ahead of us.
Result<Attempt> LocalAcquisition::advance(Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(step, try_as_waiter());
  if (step == Step::held || step == Step::completed) return outcome();
  KLOCK_TRY(moving, place_.must_move());
  if (moving) return move(deadline, interrupt);
  KLOCK_TRY(busy, describe_busy(*place_.file));
  const Instant now = BootClock::now();
  place_.cooldown = step == Step::cooldown;
  place_.no_room = step == Step::no_room;
  if (place_.watch) {
    busy.retry_at = k_never;
  } else if (step == Step::must_poll) {
    busy.retry_at = std::min(busy.retry_at, now + k_poll);
  } else if (place_.no_room) {
    busy.retry_at = std::min(busy.retry_at, now + k_room_poll);
  } else if (!place_.cooldown) {
    busy.retry_at = now + k_pause;
  }
  return busy;
}

// Tries to lock `hold` ahead of the waiters before us, if they were found idle. Returns whether we have it.
Result<bool> LocalAcquisition::try_overtaking() {
  if (!std::exchange(place_.overtake, false)) return false;
  KLOCK_TRY(taken, local_->try_hold_byte(*place_.file));
  if (!taken) return false;
  record_overtaken(*place_.file, place_.idle);
  if (place_.watch) {
    place_.watch->abandon();  // the watch waits for another waiter's ticket, so it has locked nothing
    place_.watch.reset();
  }
  return true;
}

Result<Step> LocalAcquisition::try_as_waiter() {
  LockFile& file = *place_.file;
  KLOCK_TRY(mine, try_overtaking());
  if (place_.watch) {
    if (!place_.watch->finished()) return Step::busy;
    mine = place_.watch->took_byte();
    const bool failed = place_.watch->failed();
    place_.watch.reset();
    if (failed) return Step::must_poll;
  }
  if (!mine) {
    KLOCK_TRY(before, file.last_ticket_before(*place_.ticket));
    if (before) {
      return sleep_on(LockFile::ticket_byte(*before), ByteWatch::For::learn);
    }
    // While we wait for a slot or for another user's hold, we poll and so get here often. Do not lock `hold`
    // for each check: if we were frozen with `hold`, our whole queue would stop.
    if (place_.no_room && !local_->others_leave_room(cross_user(), local_->claim.mode)) return Step::no_room;
    KLOCK_TRY(taken, local_->try_hold_byte(file));
    if (!taken)
      return sleep_on(LockFile::hold_byte(),
                      local_->is_exclusive() ? ByteWatch::For::take : ByteWatch::For::share);
  }
  KLOCK_TRY(step, admission_.admit(file, place_.ticket));
  if (step == Step::held && !local_->is_exclusive()) place_.ticket.reset();
  if (step == Step::joined) return sleep_on(LockFile::join_bytes(), ByteWatch::For::learn);
  return step;
}

Step LocalAcquisition::sleep_on(ByteRange byte, ByteWatch::For what) {
  place_.watch = ByteWatch::start(place_.file, byte, what);
  return place_.watch ? Step::busy : Step::must_poll;
}

// Moves from a removed lock file to the new one. We queue in the new file before we leave the old file,
// because leaving wakes the next waiter, which must end up behind us.
Result<Attempt> LocalAcquisition::move(Instant deadline, Interrupt interrupt) {
  QueuePlace old = std::exchange(place_, QueuePlace{});
  Result<Attempt> result = enter(true, deadline, interrupt);
  old.leave();
  return result;
}

void LocalAcquisition::cancel(const WaitEnd&, Instant) {
  if (lease() || !place_.file) return;
  const std::shared_ptr<LockFile> file = place_.file;
  place_.leave();
  if (file.use_count() > 1) close_under_watch(*file);
  // Our ticket may have kept the holder from removing the file, so the last waiter to leave removes it.
  tidy_up(local_->path);
  cross_user().tidy();
}

}  // namespace klock
