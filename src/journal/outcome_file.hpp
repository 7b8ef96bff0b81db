// SPDX-License-Identifier: MIT
#pragma once

#include "util/result.hpp"

#include <string>

namespace klock {

// Replaces `path` with `text` in one step (temporary file beside it, then rename; a path that is no
// regular file, such as /dev/stderr, is written to directly). Errors: system.
Status write_outcome(const std::string& path, const std::string& text);

}  // namespace klock
