// SPDX-License-Identifier: MIT
// Checks our access rights to a file.
#pragma once

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <string>

namespace klock {

// Whether the effective user has these `rights` (R_OK, W_OK, X_OK). If not, errno says why.
inline bool may_access(const std::string& path, int rights) {
  if (faccessat(AT_FDCWD, path.c_str(), rights, AT_EACCESS) == 0) return true;
  // Older containers deny faccessat2(2), so fall back to access(2). The two calls answer differently only for
  // a program that is set-user-ID or has capabilities.
  return errno == EPERM && access(path.c_str(), rights) == 0;
}

}  // namespace klock
