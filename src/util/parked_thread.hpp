// SPDX-License-Identifier: MIT
#pragma once

#include "util/mutex.hpp"

#include <functional>
#include <memory>
#include <thread>

namespace klock {

// The advice where a thread cannot be made.
inline constexpr char k_thread_hint[] =
    "check the limits (ulimit -u, -n, -v), and that a container allows clone3";

// A thread that is made while there is time, and sleeps until it gets work. All its signals are blocked.
// For one owning thread.
class ParkedThread {
 public:
  ParkedThread() = default;
  ~ParkedThread() { join(); }
  ParkedThread(const ParkedThread&) = delete;
  ParkedThread& operator=(const ParkedThread&) = delete;

  // Makes the thread, unless it is there. Returns 0 or an errno value.
  int reserve();
  // Precondition: it is reserved, and has no work yet.
  void run(std::function<void()> work);
  // Blocks until the work, if any, has returned. Afterwards there is no thread.
  void join();
  // For a process that is about to exit: the kernel ends a parked thread faster than join(). The last call.
  void abandon();

 private:
  struct Inbox {
    void put(std::function<void()> given);
    std::function<void()> take();

    Mutex mutex;
    std::condition_variable has_work;
    std::function<void()> work KLOCK_GUARDED_BY(mutex);
  };

  std::shared_ptr<Inbox> inbox_;  // an abandoned thread keeps it
  bool parked_ = false;
  std::thread thread_;
};

}  // namespace klock
