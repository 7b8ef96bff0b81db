// SPDX-License-Identifier: MIT
// Brings the files of some work to the disk, so that a power cut cannot leave its marker without them. klock
// does not know which files those are, so it flushes all disks of this host. Network and FUSE file systems
// are never touched.
#pragma once

#include "app/stop/unstoppable.hpp"
#include "proc/mounts.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"
#include "util/threads/mutex.hpp"

#include <functional>
#include <map>
#include <string>
#include <vector>

namespace klock {

// Thread-safe.
class DiskFlush {
 public:
  struct Disk;
  // A file system whose errors count for some work, from the time at which the watch was made.
  struct Watch {
    std::shared_ptr<Disk> disk;
    std::size_t earlier_errors = 0;
  };
  using Watches = std::vector<Watch>;

  // Call these before the work if possible: the kernel reports an error that another process has seen only to
  // descriptors that were open by then. A watch keeps a directory of its file system open. A path that cannot
  // be opened is left out. Only a disk makes them block.
  void watch_directory(const std::string& path, Watches& watches);
  void watch_file(const std::string& path, Watches& watches);
  // For the working directory, and the file of --output.
  Watches watch_work(const std::optional<std::string>& output);
  // The same file systems, for work that begins now. Does not block.
  static Watches anew(Watches watches);

  // Blocks for as long as the watched file systems take, and for the others 30 seconds at most. Returns the
  // mount points of those that have not finished by then.
  std::vector<std::string> run();
  // After run(). Errors: unmarked.
  static Status check(const Watches& watches);

 private:
  std::optional<std::string> disk_of(const std::string& path);
  std::string real_path_on_disk(const std::string& path);

  Mutex mutex_;
  std::vector<MountPoint> mounts_ KLOCK_GUARDED_BY(mutex_) = mount_points();
  std::map<std::string, std::weak_ptr<Disk>> watched_ KLOCK_GUARDED_BY(mutex_);  // by MountPoint::source
};

Warning warn_of_slow_disk(const std::string& mount_point);

}  // namespace klock
