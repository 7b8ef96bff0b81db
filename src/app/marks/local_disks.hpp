// SPDX-License-Identifier: MIT
// Which mounts are disks of this host that klock can flush without waiting for another host or a program.
#pragma once

#include "proc/mounts.hpp"

#include <map>
#include <set>

namespace klock {

// Whether any call of the mount's file system may block for ever.
bool is_network_or_fuse(const Mount& mount);

// The mount points of each file system, by Mount::device.
using Disks = std::map<dev_t, std::set<std::string>>;

// Pure. The writable disks among `mounts`. Leaves out the mount points in `left_out`, those that another
// mount covers, and those below a network or FUSE file system other than the root. If `mounts` lacks the
// root, as in a chroot, that counts as a disk.
Disks local_disks(const std::vector<Mount>& mounts, const std::set<std::string>& left_out);

// The mount points that the file `fstab` has with noauto or _netdev; none if it cannot be read.
std::set<std::string> noauto_and_netdev_points(const char* fstab);

}  // namespace klock
