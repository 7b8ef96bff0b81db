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

  Instant last_progress() {
    const Locked locked(mutex_);
    return last_progress_;
  }

  // Returns one element for each path, as far as it is known, and ends run() after its present step.
  std::vector<FileDetails> finish() {
    const Locked locked(mutex_);
    return std::exchange(files_, {});
  }

 private:
  bool put(std::size_t i, const FileDetails& file) {
    const Locked locked(mutex_);
    if (files_.empty()) return false;
    files_[i] = file;
    last_progress_ = BootClock::now();
    return true;
  }

  const std::vector<std::string> paths_;
  Mutex mutex_;
  std::vector<FileDetails> files_ KLOCK_GUARDED_BY(mutex_);
  Instant last_progress_ KLOCK_GUARDED_BY(mutex_) = BootClock::now();
};

}  // namespace klock
