// SPDX-License-Identifier: MIT
#include "lease/name_pattern.hpp"

#include "util/text/unicode.hpp"

#include <fnmatch.h>

namespace klock {

bool matches(const std::string& name, const std::string& pattern) {
  if (pattern.empty() || fnmatch(pattern.c_str(), name.c_str(), 0) == 0) return true;
  return fnmatch(normal_spelling(pattern).c_str(), normal_spelling(name).c_str(), 0) == 0;
}

}  // namespace klock
