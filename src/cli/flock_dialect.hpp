// SPDX-License-Identifier: MIT
// The parts of the command line in which `klock flock` follows flock(1) instead of klock's own rules.
#pragma once

#include "cli/words.hpp"

namespace klock {

// Expands an abbreviation of one of flock(1)'s long options: "--nonb" gives "--nonblocking". Other words,
// including abbreviations of klock's own options, are returned unchanged. Errors (usage): the abbreviation is
// ambiguous, or the option asks for a byte-range lock.
Result<std::string> unabbreviate_for_flock(const std::string& word);

// Replaces klock's own --verbose in `klock flock`, where --verbose prints what flock(1) prints. -v keeps
// klock's own meaning.
inline constexpr Option k_flock_verbose{.name = "verbose"};

}  // namespace klock
