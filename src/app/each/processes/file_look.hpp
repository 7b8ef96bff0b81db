// SPDX-License-Identifier: MIT
// Examines the files of some items before their command, so that a file which hangs costs only what is
// unknown.
#pragma once

#include "app/marks/file_state.hpp"
#include "util/clock.hpp"
#include "util/threads/mutex.hpp"

#include <utility>
#include <vector>

namespace klock {

// One thread calls run(), and another the rest.
class FileLook {
 public:
  explicit FileLook(std::vector<std::string> paths)
      : paths_(std::move(paths)), files_(paths_.size(), FileDetails{{ETIMEDOUT}}) {}

  // Blocks for as long as the file system does. With `reads`, regular files get their digests.
  void run(bool reads) {
    std::vector<FileDetails> seen;
    for (const std::string& path : paths_) {
      seen.push_back(current_file_state(path));
      if (!put(seen.size() - 1, seen.back())) return;
    }
    for (std::size_t i = 0; reads && i < seen.size(); ++i) {
      if (!seen[i].is_regular) continue;
      seen[i].digest = digest_of_file(paths_[i], seen[i].size);
      if (!put(i, seen[i])) return;
    }
  }

  // Whether run() has made no progress for five seconds. Call it when next_check() has come. Time beyond
  // that does not count, because the process was suspended then, with both threads.
  bool is_stuck(Instant now) {
    if (now < next_check_) return false;
    next_check_ = now + k_check_interval;
    const Locked locked(mutex_);
    return ++checks_without_progress_ > k_longest_look / k_check_interval;
  }
  Instant next_check() const { return next_check_; }

  // Returns one element for each path, as far as it is known, and ends run() after its present step.
  std::vector<FileDetails> finish() {
    const Locked locked(mutex_);
    return std::exchange(files_, {});
  }

 private:
  // An item on a dead mount must still get to its command, which --max-hold can stop.
  static constexpr Duration k_longest_look = std::chrono::seconds(5);
  static constexpr Duration k_check_interval = std::chrono::milliseconds(100);

  bool put(std::size_t i, const FileDetails& file) {
    const Locked locked(mutex_);
    if (files_.empty()) return false;
    files_[i] = file;
    checks_without_progress_ = 0;
    return true;
  }

  const std::vector<std::string> paths_;
  Mutex mutex_;
  std::vector<FileDetails> files_ KLOCK_GUARDED_BY(mutex_);
  int checks_without_progress_ KLOCK_GUARDED_BY(mutex_) = 0;
  Instant next_check_ = BootClock::now() + k_check_interval;
};

}  // namespace klock
