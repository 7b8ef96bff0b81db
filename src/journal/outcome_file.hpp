// SPDX-License-Identifier: MIT
#pragma once

#include "util/result.hpp"

#include <string>

namespace klock {

// Replaces `path` with `text` in one step, keeping its owner and mode. Where that cannot be done (no regular
// file, a second name, an ACL, another user's file, a closed directory) it is written to directly. Errors:
// system.
Status write_outcome(const std::string& path, const std::string& text);

}  // namespace klock
