// SPDX-License-Identifier: MIT
// Digests as hexadecimal text. Each kind is part of a format that klock stores, so none can replace another.
#pragma once

#include <string>
#include <string_view>

namespace klock {

// 40 digits, lower case: what redis.sha1hex() gives in a script.
std::string sha1_hex(std::string_view text);

// 64 digits, lower case.
std::string sha256_hex(std::string_view text);

// 32 digits, upper case: two 64-bit FNV-1a sums with different start values. It is not safe against an
// attacker, and is only for the names of local files. libmd lacks this digest, but it must stay: a klock that
// named a lock's file by another digest would not exclude a klock that uses this one.
std::string fnv_pair_hex(std::string_view text);

}  // namespace klock
