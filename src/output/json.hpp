// SPDX-License-Identifier: MIT
#pragma once

#include <nlohmann/json.hpp>

#include <string>

namespace klock {

// For the .cpp files of this room alone: the library is slow to compile.
using Json = nlohmann::ordered_json;

// Both are pure ASCII, and so safe for terminals, and end in a newline. Invalid UTF-8 becomes U+FFFD.
inline std::string indented(const Json& json) {
  return json.dump(2, ' ', true, Json::error_handler_t::replace) + "\n";
}
inline std::string as_line(const Json& json) {
  return json.dump(-1, ' ', true, Json::error_handler_t::replace) + "\n";
}

}  // namespace klock
