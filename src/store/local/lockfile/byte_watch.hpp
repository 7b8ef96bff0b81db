// SPDX-License-Identifier: MIT
// Waits for a byte lock in a thread, so that a waiter can poll(2) for it together with other descriptors.
#pragma once

#include "store/local/lockfile/lock_file.hpp"
#include "util/fd.hpp"

#include <atomic>
#include <memory>

namespace klock {

// A thread that blocks until a byte (or byte range) of a lock file can be locked, and then makes a descriptor
// readable. With For::take (exclusive) and For::share the byte is locked afterwards, for the file's whole
// open file description. With For::learn the byte is left unlocked.
//
// The wait cannot be cancelled. An abandoned thread keeps sleeping, keeps the file's description open, and
// gives the byte back when it wakes. So after abandon() the description must not be used for that byte.
class ByteWatch {
 public:
  enum class For { learn, share, take };

  // Returns nullptr if no thread or descriptor is available; the caller must then poll the byte instead.
  static std::shared_ptr<ByteWatch> start(std::shared_ptr<LockFile> file, ByteRange byte, For what);

  // Call start() instead; this constructor is public only for std::make_shared.
  ByteWatch(std::shared_ptr<LockFile> file, ByteRange byte, For what, Fd event);

  int event_fd() const { return event_.get(); }  // readable once finished()
  bool finished() const { return state_.load(std::memory_order_acquire) == State::finished; }
  bool took_byte() const { return finished() && code_ == 0 && what_ != For::learn; }
  bool failed() const { return finished() && code_ != 0; }

  // Makes a thread that is still waiting unlock the byte as soon as it gets it. If took_byte() is true
  // already, the caller must unlock the byte.
  void abandon();

 private:
  enum class State { waiting, finished, abandoned };
  static void* thread_main(void* self);
  void run();

  const std::shared_ptr<LockFile> file_;
  const ByteRange byte_;
  const For what_;
  const Fd event_;
  int code_ = 0;  // 0 or an errno; written before state_ becomes `finished`
  std::atomic<State> state_{State::waiting};
};

}  // namespace klock
