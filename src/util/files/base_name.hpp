// SPDX-License-Identifier: MIT
// The last part of a path.
#pragma once

#include <string_view>

namespace klock {

// What follows the last '/', or all of `path`. The result points into `path`.
inline std::string_view base_name(std::string_view path) {
  return path.substr(path.rfind('/') + 1);
}

}  // namespace klock
