// SPDX-License-Identifier: MIT
// A waiter's place in the queue of a lock file: what it sleeps on, and when it may overtake frozen waiters.
#pragma once

#include "lease/hold.hpp"
#include "store/local/lockfile/byte_watch.hpp"
#include "store/local/session/file_events.hpp"
#include "store/local/session/local_claim.hpp"

#include <memory>
#include <optional>
#include <vector>

namespace klock {

// For one thread. Only wait_for_change() blocks.
struct QueuePlace {
  std::shared_ptr<LockFile> file;
  std::optional<Ticket> ticket;            // nullopt: we are not in the queue
  std::shared_ptr<ByteWatch> watch;        // wakes us when the byte that we wait for is free
  std::shared_ptr<ByteWatch> front_watch;  // far back in the queue: wakes us when we get near the front
  Fd front_notice;                         // readable if the waiter of `front_watch` is overtaken instead
  FileEvents events;
  std::size_t ahead = 0;         // tickets before ours at the last check, including the holder's
  bool behind_holder = false;    // the only ticket before ours is the holder's
  bool front_overtaken = false;  // the waiter of `front_watch` was overtaken, so we are near the front
  bool cooldown = false;         // we are first, and wait for a reservation, which has no byte to sleep on
  bool no_room = false;          // we are first, and wait for a slot or for another user

  std::vector<Ticket> idle;                        // waiters ahead of us that have not taken the free lock
  Instant idle_since{};                            // when the lock became free for the `idle` waiters
  Instant overtake_at = k_never;                   // when we stop waiting for the `idle` waiters
  bool overtake = false;                           // `overtake_at` has passed; the next attempt overtakes
  Instant checked_at = BootClock::now();           // when we last checked whether we could take the lock
  Instant check_at{};                              // when the next such check is due
  Instant watch_from = checked_at + k_short_wait;  // until then, a wait on `watch` does without inotify
  // Set once the lock file is found removed. Until this time at the latest, we stay in the removed file so
  // that its holder can take the lock in the new file first (Claim::reclaim).
  Instant move_at = k_never;

  // Unlocks all our bytes of the file, and resets this object.
  void leave();
  void abandon_watches();
  // Starts `front_watch` if we are far back, because a long queue may be served between two of our polls.
  // `before` are the tickets ahead of ours.
  void watch_front(const std::vector<Ticket>& before);
  // Whether we must queue in a new file now: our file was removed, no waiter in it is ahead of us, and we are
  // not waiting for its holder to reclaim the lock (see `move_at`).
  Result<bool> must_move();
  // See Acquisition::wait_for_change().
  Result<Wake> wait_for_change(const LocalClaim& local, CrossUserLock& cross_user, Instant until,
                               Interrupt interrupt);

 private:
  bool awaits_reclaim();
  Status move_up();
  bool is_near() const;
  Instant next_check() const;
  Result<bool> may_overtake(const LocalClaim& local, CrossUserLock& cross_user);
  Result<Wake> sleep(const LocalClaim& local, CrossUserLock& cross_user, Instant until, Interrupt interrupt);
};

// Whether only waiters stand between a newcomer and the lock, and all their timeouts have run out
// (waiter_timeout.hpp). If so, records those waiters as overtaken. False if nobody waits. This call starts
// the timeouts if needed. They keep running after the newcomer has left, so a later newcomer can overtake.
Result<bool> is_queue_frozen(const LocalClaim& local, CrossUserLock& cross_user, LockFile& file);

}  // namespace klock
