// SPDX-License-Identifier: MIT
// Reads the table of mounts.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

namespace klock {

// A line of /proc/self/mountinfo.
struct Mount {
  dev_t device = 0;  // on btrfs and overlayfs this differs from the device that stat(2) reports
  std::string type;  // the type of file system, such as "ext4" or "fuse.sshfs"
  std::string root;  // the directory of the file system that is mounted; escaped as in that file
};

// The mount that `path` leads to; nullopt: there is no such file, or /proc does not tell.
std::optional<Mount> mount_of(const std::string& path);

// Whether /proc shows that process `pid` has no mount of the same file system.
bool lacks_file_system(pid_t pid, const Mount& mount);

struct MountPoint {
  std::string path = {};
  std::string source = {};  // such as "/dev/sda1"; the same for all mounts of one file system
  std::string type = {};
  bool is_disk = false;  // this host's kernel writes its files to a device; false for network and FUSE
  bool is_read_only = false;
};

// Leaves out a mount that a later one at the same path covers. Touches no mounted file system. Empty without
// /proc.
std::vector<MountPoint> mount_points();

}  // namespace klock
