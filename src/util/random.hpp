// SPDX-License-Identifier: MIT
// Random values from the kernel, for tokens and for jitter.
#pragma once

#include "util/result.hpp"

#include <cstdint>
#include <string>

namespace klock {

// 128 bits from getrandom(2) as 32 lower-case hexadecimal digits. Blocks only before the kernel's pool is
// seeded.
Result<std::string> random_hex128();

// Returns a random number below `limit`, which must not be 0. Returns 0 if the kernel gives no random bytes.
// The number is for jitter, temporary names and the like, and not for secrets.
std::uint64_t random_below(std::uint64_t limit);

}  // namespace klock
