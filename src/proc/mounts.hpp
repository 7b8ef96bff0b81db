// SPDX-License-Identifier: MIT
// Reads the table of mounts.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// A line of /proc/self/mountinfo.
struct Mount {
  int id = 0;
  int parent = 0;             // the id of the mount that has the mount point
  dev_t device = 0;           // on btrfs and overlayfs this differs from the device that stat(2) reports
  std::string type;           // the type of file system, such as "ext4" or "fuse.sshfs"
  std::string root;           // the directory of the file system that is mounted
  std::string point;          // where it is mounted
  bool is_read_only = false;  // the file system itself, and so each of its mounts
};

// Pure. Leaves out the lines that are not of that form.
std::vector<Mount> parse_mounts(std::string_view mountinfo);

// The mounts of this process; none if /proc does not tell. Touches none of their file systems.
std::vector<Mount> read_mounts();

// The mount that `path` leads to; nullopt: there is no such file, or /proc does not tell.
std::optional<Mount> mount_of(const std::string& path, const std::vector<Mount>& mounts = read_mounts());

// Whether /proc shows that process `pid` has no mount of the same file system.
bool lacks_file_system(pid_t pid, const Mount& mount);

}  // namespace klock
