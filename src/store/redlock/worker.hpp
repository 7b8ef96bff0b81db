// SPDX-License-Identifier: MIT
// A thread that runs tasks one after the other, and exists only while it has work.
#pragma once

#include "util/threads/mutex.hpp"
#include "util/threads/thread.hpp"

#include <condition_variable>
#include <deque>
#include <functional>

namespace klock::redlock {

// The thread ends a moment after its last task, so a process that only waits has no thread, and a process can
// fork after stop(). All signals are blocked in the thread. One thread at a time may call post() and stop().
class Worker {
 public:
  Worker() = default;
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;
  ~Worker() { stop(); }

  // Queues `task` behind all earlier tasks. Returns false, and drops the task, if no thread could be started.
  bool post(std::function<void()> task);

  // Blocks until everything posted has been done and the thread has ended.
  void stop();

 private:
  void run();

  Mutex mutex_;
  std::condition_variable has_work_;
  std::deque<std::function<void()>> tasks_ KLOCK_GUARDED_BY(mutex_);
  bool running_ KLOCK_GUARDED_BY(mutex_) = false;
  bool stopping_ KLOCK_GUARDED_BY(mutex_) = false;
  Thread thread_;
};

}  // namespace klock::redlock
