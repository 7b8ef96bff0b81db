// SPDX-License-Identifier: MIT
// Brings the files of some work to the disk, so that a power cut cannot leave its mark without them. klock
// does not know which files those are, so a child calls sync(2). That call reports no errors, so the file
// systems that the command holds open anyway also get syncfs(2). Holding any other would make its umount
// fail.
#pragma once

#include "app/stop/unstoppable.hpp"
#include "util/fd.hpp"
#include "util/files/piped_child.hpp"
#include "util/result.hpp"

#include <atomic>
#include <string>
#include <vector>

namespace klock {

// One thread at a time may call run(), and any thread errors().
class DiskFlush {
 public:
  // Watches the working directory and `output`, a file or a directory, unless they are on network or FUSE
  // file systems. Call it before the work if possible: the kernel reports an error that another process has
  // seen only to descriptors that were open by then. A path that cannot be opened is left out.
  explicit DiskFlush(const std::optional<std::string>& output);

  // Blocks for as long as the watched file systems take, and for the others 30 seconds at most. Returns a
  // warning the first time that those do not finish.
  std::optional<Warning> run();

  std::size_t errors() const { return errors_; }
  // After run(), for work that has begun when errors() was `earlier`. Errors: unmarked.
  Status check(std::size_t earlier = 0) const;

 private:
  void watch(const std::string& path);
  void start_child();
  bool child_ends_by(Instant limit);

  std::vector<std::pair<std::string, Fd>> watched_;
  std::atomic<std::size_t> errors_ = 0;
  std::string last_error_;
  std::optional<PipedChild> child_;  // is never killed
  bool has_warned_ = false;
};

}  // namespace klock
