// SPDX-License-Identifier: MIT
// Explains the usual mistakes in klock.toml. The advice never quotes a value that could be a password.
#pragma once

#include <string>
#include <string_view>

namespace klock {

// Says what to write instead of the unknown `key`. Returns "" if there is no suggestion.
std::string key_advice(std::string_view key);

// Says what is wrong with a `line` that is not valid TOML. Returns "" if the TOML parser's own message should
// be shown instead.
std::string line_advice(std::string_view line);

}  // namespace klock
