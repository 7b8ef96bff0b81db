// SPDX-License-Identifier: MIT
// A thread that is created in advance and sleeps until it gets work, so that starting the work cannot fail.
#pragma once

#include "util/threads/mutex.hpp"
#include "util/threads/thread.hpp"

#include <functional>
#include <memory>

namespace klock {

// All signals are blocked in the parked thread. Only the thread that owns this object may call its functions.
class ParkedThread {
 public:
  ParkedThread() = default;
  ~ParkedThread() { join(); }
  ParkedThread(const ParkedThread&) = delete;
  ParkedThread& operator=(const ParkedThread&) = delete;

  // Creates the thread, unless it exists already. Returns 0 or an errno value.
  int reserve();
  // Hands `work` to the thread. Precondition: reserve() has succeeded, and the thread has no work yet.
  void run(std::function<void()> work);
  // Blocks until the work, if any, has returned. Afterwards there is no thread.
  void join();
  // Detaches the thread if it has not been given work, and otherwise does nothing. It is for a process that
  // is about to exit: the exit ends the thread faster than join() does. No other call may follow.
  void abandon();

 private:
  struct Inbox {
    void put(std::function<void()> given);
    std::function<void()> take();

    Mutex mutex;
    std::condition_variable has_work;
    std::function<void()> work KLOCK_GUARDED_BY(mutex);
  };

  std::shared_ptr<Inbox> inbox_;  // shared, because an abandoned thread outlives this object
  bool parked_ = false;
  Thread thread_;
};

}  // namespace klock
