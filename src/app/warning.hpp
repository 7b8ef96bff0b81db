// SPDX-License-Identifier: MIT
// A message that one part of klock words, and another prints.
#pragma once

#include <string>

namespace klock {

struct Warning {
  std::string what;
  std::string hint;
};

}  // namespace klock
