// SPDX-License-Identifier: MIT
// A thread whose start can fail with an error number, where std::thread would throw.
#pragma once

#include <pthread.h>

#include <functional>
#include <optional>

namespace klock {

// The hint for the user when a thread cannot be created.
inline constexpr char k_thread_hint[] =
    "check the limits (ulimit -u, -n, -v), and that a container allows clone3";

// All signals are blocked in the thread. Only the thread that owns this object may call its functions.
class Thread {
 public:
  Thread() = default;
  ~Thread() { join(); }
  Thread(const Thread&) = delete;
  Thread& operator=(const Thread&) = delete;

  // Runs `work` in a new thread. Returns 0 or an errno value. Precondition: !is_joinable().
  int start(std::function<void()> work);
  bool is_joinable() const { return handle_.has_value(); }
  // These two do nothing unless is_joinable(). join() blocks until the work has returned.
  void join();
  void detach();

 private:
  std::optional<pthread_t> handle_;
};

}  // namespace klock
