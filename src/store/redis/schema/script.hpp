// SPDX-License-Identifier: MIT
// The type of an embedded Lua script. cmake/Scripts.cmake generates the scripts themselves (scripts.hpp).
#pragma once

namespace klock::redis {

// A Lua script as EVALSHA and EVAL want it.
struct Script {
  const char* sha;  // SHA-1 of `text`
  const char* text;
};

}  // namespace klock::redis
