// SPDX-License-Identifier: MIT
// A mutex and a scoped lock whose use clang can check at compile time.
#pragma once

#include <condition_variable>
#include <mutex>

// A member names its mutex with KLOCK_GUARDED_BY, and clang refuses code that uses the member without holding
// that mutex ("Thread Safety Analysis" in its documentation; the fuzz preset is built by clang). For other
// compilers these macros expand to nothing.
#ifdef __clang__
#define KLOCK_ANALYSED(attribute) __attribute__((attribute))
#else
#define KLOCK_ANALYSED(attribute)
#endif
#define KLOCK_GUARDED_BY(mutex) KLOCK_ANALYSED(guarded_by(mutex))

namespace klock {

class KLOCK_ANALYSED(capability("mutex")) Mutex {
 private:
  friend class Locked;
  std::mutex mutex_;
};

// Holds a mutex while it lives, except between unlock() and lock().
class KLOCK_ANALYSED(scoped_lockable) Locked {
 public:
  explicit Locked(Mutex& mutex) KLOCK_ANALYSED(acquire_capability(mutex)) : lock_(mutex.mutex_) {}
  ~Locked() KLOCK_ANALYSED(release_capability()) {}
  Locked(const Locked&) = delete;
  Locked& operator=(const Locked&) = delete;

  void unlock() KLOCK_ANALYSED(release_capability()) { lock_.unlock(); }
  void lock() KLOCK_ANALYSED(acquire_capability()) { lock_.lock(); }

  // Waits for `condition` to be notified. The mutex is unlocked during the wait.
  void wait(std::condition_variable& condition) { condition.wait(lock_); }

  // Like wait(), but returns false once `time` is reached.
  template <class Time>
  bool wait_until(std::condition_variable& condition, Time time) {
    return condition.wait_until(lock_, time) == std::cv_status::no_timeout;
  }

 private:
  std::unique_lock<std::mutex> lock_;
};

}  // namespace klock
