// SPDX-License-Identifier: MIT
#pragma once

#include "util/clock.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace klock {

// The source of fences: microseconds since 1970 that do not go back when the wall clock does. It is needed
// because an unused lock file is removed, and its last fence with it. The value is BootClock plus the boot
// time. All users of the directory agree on the boot time: the first one stores it as the target of a
// symbolic link, which never changes. (A link is created atomically with its target, needs no descriptor, and
// is not subject to a file size limit.) The link's name identifies the boot, so there is a new link after a
// reboot. Without /proc, or on a file system without links, the plain wall clock is used.
class FenceClock {
 public:
  using Wall = std::int64_t (*)();

  // The directory need not exist yet. The first FenceClock of a process reads the boot id, because there may
  // be no free descriptor later.
  explicit FenceClock(const std::string& directory, Wall wall = wall_us);

  // One readlink(2), unless it is the first time in this directory. Never fails.
  std::uint64_t now_us() const;

 private:
  std::optional<std::int64_t> boot_wall_us() const;
  void forget_other_boots() const;

  const std::string directory_;
  const std::string name_;  // of the link; empty: there is none
  const Wall wall_;
};

}  // namespace klock
