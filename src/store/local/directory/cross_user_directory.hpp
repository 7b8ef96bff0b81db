// SPDX-License-Identifier: MIT
#pragma once

#include "lease/diagnosis.hpp"
#include "util/fd.hpp"

#include <string>
#include <vector>

namespace klock {

// The directory in which the users of a host exclude each other. Everybody may put anything there: no link is
// followed, nothing is written to, and nothing blocks. `parent` is a descriptor of a directory, or AT_FDCWD.
// On failure the returned descriptor is not open: see errno.
inline constexpr char k_cross_user_directory[] = "/run/lock/klock.all";

// make: create it if it is missing. Root also takes over another user's file and removes one of the wrong
// type, so that no user can take root's lock away.
enum class Want { existing, make };

// A directory, 1777.
Fd open_cross_user_directory(int parent, const std::string& name, Want want);

// An empty file, 0444: that is enough for flock(2). EEXIST: something else has the name.
Fd open_cross_user_file(int parent, const std::string& name, Want want);

// Whether `name` still leads to the file that is open.
bool leads_to(int parent, const std::string& name, const Fd& file);

std::vector<std::string> names_in(const Fd& directory);

// Whether our holds exclude other users by the directory at `path`. Makes nothing.
Finding examine_cross_user_directory(const std::string& path);

}  // namespace klock
