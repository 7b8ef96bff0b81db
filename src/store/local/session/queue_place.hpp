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
  FileEvents events;
  std::size_t ahead = 0;       // tickets before ours, the holder's included, when we last looked
  bool behind_holder = false;  // the only ticket before ours is the holder's
  bool cooldown = false;       // we are first, and wait for a reservation, which has no byte to sleep on
  bool no_room = false;        // we are first, and wait for a slot or for another user

  std::vector<Ticket> idle;                       // waiters ahead of us that have not taken the free lock
  Instant idle_since{};                           // when the lock became free for them
  Instant overtake_at = k_never;                  // when we stop waiting for them
  bool overtake = false;                          // that time has come
  Instant looked_at = BootClock::now();           // when we last checked whether we could take the lock
  Instant watch_from = looked_at + k_short_wait;  // a shorter wait is not worth opening `events`
  Instant move_at = k_never;  // the file is removed, and until then its holder may take the new file first

  // Unlocks all our bytes of the file, and starts afresh.
  void leave();
  void abandon_watches();
  // `before` are the tickets ahead of ours. A long queue may be served between two of our looks.
  void watch_front(const std::vector<Ticket>& before);
  // Whether to queue up in a new file: ours was removed, and no waiter in it is ahead of us.
  Result<bool> must_move();
  // See Acquisition::wait_for_change().
  Result<Wake> wait_for_change(const LocalClaim& local, CrossUserLock& cross_user, Instant until,
                               Interrupt interrupt);

 private:
  bool awaits_reclaim();
  Status move_up();
  Instant next_look() const;
  Result<bool> may_overtake(const LocalClaim& local, CrossUserLock& cross_user);
  Result<Wake> sleep(const LocalClaim& local, CrossUserLock& cross_user, Instant until, Interrupt interrupt);
};

// For a newcomer: whether all waiters have let their time pass (waiter_timeout.hpp). The newcomer may leave
// before that time is over, but the time that it starts counts for the next newcomer.
Result<bool> is_queue_frozen(const LocalClaim& local, CrossUserLock& cross_user, LockFile& file);

}  // namespace klock
