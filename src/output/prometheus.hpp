// SPDX-License-Identifier: MIT
// The parts of the text format of Prometheus that all metrics need.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace klock {

// Makes `text` a valid label value. Backslashes, quotes and newlines are escaped. Invalid UTF-8 and other
// control characters, which a terminal might obey, become U+FFFD.
std::string label_value(std::string_view text);
std::string metric_seconds(std::uint64_t ms);
// The lines HELP and TYPE.
std::string metric_header(const std::string& name, const char* help, const char* type);

}  // namespace klock
