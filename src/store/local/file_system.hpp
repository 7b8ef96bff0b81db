// SPDX-License-Identifier: MIT
#pragma once

#include "util/result.hpp"

#include <cstdint>
#include <string>

namespace klock {

// The advice for an unusable directory.
inline constexpr char k_choose_another[] = "choose a directory on a local disk with --url local:/DIR";

// Whether locks can be kept at `path` on a file system of this type (statfs(2)). `is_default`: nobody has
// chosen the directory, so nobody expects it to reach beyond this mount. Reads /proc for FUSE. Errors:
// refused.
Status check_file_system(const std::string& path, std::uint32_t type, bool is_default);

// The error for an errno value of byte_locks.hpp, other than EAGAIN.
tl::unexpected<Error> lock_failure(const std::string& path, int code);

}  // namespace klock
