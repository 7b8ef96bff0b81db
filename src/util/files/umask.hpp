// SPDX-License-Identifier: MIT
#pragma once

#include "util/mutex.hpp"

#include <sys/stat.h>

namespace klock {

inline Mutex umask_mutex;

// Calls `make`, whose new file has exactly the mode that it asks for, from its first moment. Leaves errno as
// `make` does. The umask is the process's: files that other threads make meanwhile have none either.
template <class Make>
auto without_umask(Make make) {
  const Locked locked(umask_mutex);
  const mode_t before = umask(0);
  auto made = make();
  umask(before);
  return made;
}

}  // namespace klock
