// SPDX-License-Identifier: MIT
// Shell patterns for text in UTF-8, whatever the locale.
#pragma once

#include <string>

namespace klock {

// Like fnmatch(3), but `?` and brackets match a whole character. If `text` and `pattern` together have more
// than 128 different characters outside ASCII, they match single bytes.
bool matches_pattern(const std::string& text, const std::string& pattern);

}  // namespace klock
