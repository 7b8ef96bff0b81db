// SPDX-License-Identifier: MIT
// Decides when a reader of `klock flock` leaves its place behind a writer. flock(2) never makes a reader wait
// for a writer that only waits, and scripts rely on that:
// 1. A reader holds the lock, and a writer of another host joins the queue.
// 2. The reader asks a service, which takes the lock as a reader too.
// 3. The service waits for the writer, the writer for the reader, and the reader for the service.
// Nothing shows who waits for the service, so a reader that has waited for long passes the writer. It does so
// only while a hold from before the writer lasts. Readers that pass therefore cannot starve the writer.
#pragma once

#include "app/flock/periodic_check.hpp"
#include "lease/lock_store.hpp"

namespace klock {

inline constexpr Duration k_long_wait = std::chrono::seconds(10);

// A reader passes at once if its script or pipeline has locked the file already, or if its script holds any
// other lock of `klock flock`, for which the writer might be waiting.
// For one thread at a time.
class QueuedReader {
 public:
  // Call it with each answer of the wait; it moves Busy::retry_at up to its next check. A check blocks for up
  // to a second, and counts as "no" if the store does not answer.
  bool should_pass(LockStore& store, const LockName& lock, Busy& busy);

 private:
  PeriodicCheck check_{k_long_wait};
};

}  // namespace klock
