// SPDX-License-Identifier: MIT
// Creates files regardless of the umask.
#pragma once

#include "util/threads/mutex.hpp"

#include <sys/stat.h>

namespace klock {

inline Mutex umask_mutex;

// Calls `make` with a umask of 0, so that a new file has exactly the requested mode from its first moment.
// errno stays as `make` has left it. The umask belongs to the whole process, so it is also 0 for files that
// other threads create meanwhile.
template <class Make>
auto without_umask(Make make) {
  const Locked locked(umask_mutex);
  const mode_t before = umask(0);
  auto made = make();
  umask(before);
  return made;
}

}  // namespace klock
