// SPDX-License-Identifier: MIT
// Creates files regardless of the umask.
#pragma once

#include "util/threads/mutex.hpp"

#include <sys/stat.h>

namespace klock {

inline Mutex umask_mutex;

// Calls `make` with a umask of 0, so that a new file has exactly the requested mode from its first moment.
// errno stays as `make` has left it. The umask belongs to the whole process, so other threads need
// with_umask(), and a child that they fork has to set its own.
template <class Make>
auto without_umask(Make make) {
  const Locked locked(umask_mutex);
  const mode_t before = umask(0);
  auto made = make();
  umask(before);
  return made;
}

// Calls `make` while no thread is in without_umask().
template <class Make>
auto with_umask(Make make) {
  const Locked locked(umask_mutex);
  return make();
}

}  // namespace klock
