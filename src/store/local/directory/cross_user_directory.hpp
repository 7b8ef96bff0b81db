// SPDX-License-Identifier: MIT
// The cross-user directory, in which the users of a host exclude each other, and safe ways to open its files.
#pragma once

#include "lease/diagnosis.hpp"
#include "util/fd.hpp"

#include <sys/stat.h>

#include <cstdint>
#include <string>
#include <vector>

namespace klock {

// Every user may put anything into this directory. So the functions below follow no link, write to no file,
// and never block. `parent` is a descriptor of a directory, or AT_FDCWD. On failure the returned descriptor
// is not open, and errno has the reason.
inline constexpr char k_cross_user_directory[] = "/run/lock/klock.all";

// Want::existing only opens. Want::make also creates a missing file or directory. For root, Want::make also
// takes over another user's file and clears away a file of the wrong type, so that no user can take root's
// lock away.
enum class Want { existing, make };

// A new directory gets mode 1777.
Fd open_cross_user_directory(int parent, const std::string& name, Want want);

// A new file is empty and has mode 0444, which is enough for flock(2). The errno EEXIST means that something
// unusable has this name.
Fd open_cross_user_file(int parent, const std::string& name, Want want);

// Whether `name` still leads to the file that is open.
bool leads_to(int parent, const std::string& name, const Fd& file);

// Frees the name by removing the file, of which `info` tells. A directory or a file with content is renamed
// instead, so that no data is lost.
bool clear_away(int parent, const std::string& name, const struct stat& info);

// Leaves out the names that begin with a dot.
std::vector<std::string> names_in(const Fd& directory, std::size_t most = SIZE_MAX);

// For the doctor: whether the directory at `path` lets our holds exclude other users. Creates nothing.
Finding examine_cross_user_directory(const std::string& path);

}  // namespace klock
