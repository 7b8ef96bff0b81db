// SPDX-License-Identifier: MIT
#pragma once

#include <string>
#include <string_view>

namespace klock {

// Digests as hexadecimal text. Each is part of what klock stores, so none can take the place of another.

// 40 digits, lower case: what redis.sha1hex() gives in a script.
std::string sha1_hex(std::string_view text);

// 64 digits, lower case.
std::string sha256_hex(std::string_view text);

// 32 digits, upper case: two 64-bit FNV-1a sums with different starts; not safe against an attacker. Only for
// the names of local files. libmd does not have it, and a klock that named a lock's file by another digest
// would not exclude one that uses this.
std::string fnv_pair_hex(std::string_view text);

}  // namespace klock
