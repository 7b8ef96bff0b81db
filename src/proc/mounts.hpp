// SPDX-License-Identifier: MIT
// Reads the table of mounts.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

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

}  // namespace klock
