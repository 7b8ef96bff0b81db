// SPDX-License-Identifier: MIT
// Writes to standard output and reports failures.
#pragma once

#include "util/result.hpp"

#include <string>

namespace klock {

// Writes all of `text` to standard output, blocking as long as necessary. Use it only for output that the
// user has asked klock for: standard output otherwise belongs to the command. Errors: system (a full disk
// behind `klock status > file` must not look like success).
Status write_stdout(const std::string& text);

}  // namespace klock
