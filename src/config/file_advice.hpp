// SPDX-License-Identifier: MIT
// Explains the usual mistakes in klock.toml. No text has any part of a value that could be a password.
#pragma once

#include <string>
#include <string_view>

namespace klock {

// What to write instead of the unknown `key`. Empty: no idea.
std::string key_advice(std::string_view key);

// What is wrong with a `line` that is not valid TOML. Empty: the TOML parser knows better.
std::string line_advice(std::string_view line);

}  // namespace klock
