// SPDX-License-Identifier: MIT
// Brings the files of some work to the disk, so that a power cut cannot leave its marker without them. klock
// does not know which files those are, so it flushes all disks of this host. Network and FUSE file systems
// are never touched.
#pragma once

#include "proc/mounts.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <functional>
#include <map>
#include <string>
#include <vector>

namespace klock {

class DiskFlush {
 public:
  // These two name a file system whose errors count. Call them before the work if possible: the kernel
  // reports an error that another process has seen only to descriptors that were open by then. The object
  // keeps the directory open, or that of the file. A path that cannot be opened is left out. Only a disk
  // makes them block.
  void watch_directory(const std::string& path);
  void watch_file(const std::string& path);

  // Blocks for as long as the watched file systems take, and for the others 30 seconds at most. Calls
  // `on_slow` with the mount point of each that has not finished by then. Errors: unmarked.
  Status run(const std::function<void(const std::string& mount_point)>& on_slow) const;

 private:
  struct Watched {
    std::string path;
    Fd directory;
  };

  std::string real_path_on_disk(const std::string& path) const;

  const std::vector<MountPoint> mounts_ = mount_points();
  std::map<std::string, Watched> watched_;  // by MountPoint::source
};

}  // namespace klock
