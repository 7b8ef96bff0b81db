// SPDX-License-Identifier: MIT
// The checks of `klock doctor` on the lock directory of the local store.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/local/directory/lock_directory.hpp"

#include <sys/stat.h>
#include <sys/statvfs.h>

#include <vector>

namespace klock {

// Checks whether the directory exists or can be created, who may do what in it, its file system, and its free
// space. Creates nothing.
std::vector<Finding> examine_directory(const LockDirectory& directory);

// These two checks only judge the numbers that they are given, and make no system call. `group` is the group
// of the files that we create.
Finding judge_rights(const struct stat& directory, gid_t group, const std::string& path = "DIR");
Finding judge_space(const struct statvfs& system, bool root);

}  // namespace klock
