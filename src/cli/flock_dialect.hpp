// SPDX-License-Identifier: MIT
#pragma once

#include "cli/words.hpp"

namespace klock {

// The long options of flock(1) may be shortened: "--nonb" gives "--nonblocking". Other words stay as they
// are. Errors (usage): it is ambiguous, or asks for a byte-range lock.
Result<std::string> unabbreviate_for_flock(const std::string& word);

// After `flock`, --verbose is that of flock(1), and -v is still klock's own.
inline constexpr Option k_flock_verbose{.name = "verbose"};

}  // namespace klock
