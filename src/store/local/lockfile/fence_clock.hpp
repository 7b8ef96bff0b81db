// SPDX-License-Identifier: MIT
// The source of the local store's fences: microseconds since 1970 that do not go back when the wall clock
// does.
#pragma once

#include "util/clock.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace klock {

// Fences need a clock because an unused lock file is removed, and its last fence with it. The value is
// BootClock plus the boot time. All users of the directory agree on the boot time: the first user stores it
// as the target of a symbolic link, which never changes. (A link is created atomically with its target, needs
// no descriptor, and is not subject to a file size limit.) The link's name identifies the boot, so there is a
// new link after a reboot. Without /proc, or on a file system without links, the plain wall clock is used.
class FenceClock {
 public:
  using Wall = std::int64_t (*)();

  // The directory need not exist yet. The first FenceClock of a process reads the boot id, because there may
  // be no free descriptor later.
  explicit FenceClock(const std::string& directory, Wall wall = wall_us);

  // Costs one readlink(2), except for the first call in a directory, which creates the link. Never fails.
  std::uint64_t now_us() const;

 private:
  std::optional<std::int64_t> boot_wall_us() const;
  void forget_other_boots() const;

  const std::string directory_;
  const std::string name_;  // the link's name; empty: the boot id is unknown, so no link is used
  const Wall wall_;
};

}  // namespace klock
