// SPDX-License-Identifier: MIT
// Brings the files of some work to the disk, so that a power cut cannot leave its mark without them. klock
// does not know which files those are, so it calls syncfs(2) for each local disk. sync(2) would also wait for
// every network mount, and no signal ends that wait.
//
// The disks that the command holds open anyway are *watched*: they stay open, and their errors count. Holding
// any other would make its umount fail, so a child opens it only for the flush.
#pragma once

#include "app/marks/local_disks.hpp"
#include "app/stop/unstoppable.hpp"
#include "util/fd.hpp"
#include "util/files/piped_child.hpp"
#include "util/result.hpp"

#include <atomic>
#include <string>
#include <vector>

namespace klock {

// Checks that no sandbox denies syncfs(2). Flushes nothing, and blocks for a second at most. Errors: system.
Status check_flush_allowed();

// One thread at a time may call run(), and any thread errors().
class DiskFlush {
 public:
  // Watches the working directory and `output`, a file or a directory, unless they are on network or FUSE
  // file systems. Call it before the work if possible: the kernel reports an error that another process has
  // seen only to descriptors that were open by then. A path that cannot be opened is left out, and so is a
  // disk that is mounted later.
  explicit DiskFlush(const std::optional<std::string>& output);

  // Blocks for as long as the watched file systems take, and for the others 30 seconds at most. Returns a
  // warning the first time that one of those does not finish.
  std::optional<Warning> run();

  std::size_t errors() const { return errors_; }
  // After run(), for work that has begun when errors() was `earlier`. Errors: unmarked.
  Status check(std::size_t earlier = 0) const;

 private:
  struct OtherDisk {
    dev_t device;
    std::set<std::string> points;
    std::optional<PipedChild> child = {};  // is never killed

    void begin_flush(const Disks& present);
    bool is_flushed_by(Instant limit);
  };

  std::optional<dev_t> watch(const std::string& path, const std::vector<Mount>& mounts);
  void flush_watched();

  std::vector<std::pair<std::string, Fd>> watched_;
  std::vector<OtherDisk> others_;
  std::atomic<std::size_t> errors_ = 0;
  std::string last_error_;
  bool has_warned_ = false;
};

}  // namespace klock
