// SPDX-License-Identifier: MIT
// Checks whether a file system can keep the local store's locks, and words the advice if it cannot.
#pragma once

#include "util/result.hpp"

#include <cstdint>
#include <string>

namespace klock {

// The type of FUSE in statfs(2). <linux/magic.h> names it only since Linux 5.17.
inline constexpr std::uint32_t k_fuse = 0x65735546;

// The advice for an unusable directory.
inline constexpr char k_choose_another[] = "choose a directory on a local disk with --url local:/DIR";
// The advice where the default store is mounted read-only.
inline constexpr char k_make_writable[] =
    "give a systemd service ReadWritePaths=/run/lock/klock.all, or choose a directory with --url local:/DIR";

// For an error that makes the default store unusable. In a container that store is mostly not meant at all,
// so the advice begins with KLOCK_URL.
Unexpected<Error> unusable_default_store(Error error);

// Whether `path` is on a read-only mount. False if that is not known.
bool is_read_only(const std::string& path);

// Whether locks can be kept at `path` on a file system of this type (statfs(2)). `is_default` means that
// nobody has chosen the directory, so nobody expects its locks to reach beyond this mount. Reads /proc if the
// type is FUSE. Errors: refused.
Status check_file_system(const std::string& path, std::uint32_t type, bool is_default);

// The error for an errno value of byte_locks.hpp, other than EAGAIN.
Unexpected<Error> lock_failure(const std::string& path, int code);

}  // namespace klock
