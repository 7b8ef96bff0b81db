// SPDX-License-Identifier: MIT
#include "flock/own_lock.hpp"

#include "supervise/process_kind.hpp"
#include "supervise/terminal.hpp"
#include "util/file_locks.hpp"

#include <unistd.h>

namespace klock {

bool is_held_by_caller(const std::string& file, bool want_shared) {
  const auto conflicting_lock = [&](pid_t pid) -> std::optional<FileLock> {
    for (const FileLockUser& user : users_of(file, pid))
      if (!want_shared || !user.lock.shared) return user.lock;
    return std::nullopt;
  };
  const auto inherited = conflicting_lock(getpid());
  bool in_background = looks_like_background(facts_of(getpid()).value_or(ProcessFacts{}));
  bool blocked = false;
  for (const ProcessFacts& ancestor : ancestor_processes()) {
    const bool wraps = ancestor.name == "flock" || ancestor.name == "klock";
    // The outermost holder decides: those within it may be its background jobs.
    if (const auto lock = inherited || wraps ? conflicting_lock(ancestor.pid) : std::nullopt) {
      if (wraps && lock->locker == ancestor.pid) return inherited || !in_background;
      blocked =
          is_shell(ancestor) && !in_background && (getpgid(ancestor.pid) == getpgrp() || in_foreground());
    }
    in_background |= looks_like_background(ancestor);
  }
  return blocked;
}

}  // namespace klock
