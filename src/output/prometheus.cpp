// SPDX-License-Identifier: MIT
#include "output/prometheus.hpp"

#include "util/text/unicode.hpp"

#include <algorithm>
#include <array>
#include <cstdio>

namespace klock {

std::string label_value(std::string_view text) {
  std::string value;
  while (!text.empty()) {
    const auto [code, length] = decode_utf8(text);
    if (length == 0 || (is_control(code) && text[0] != '\n'))
      value += "\xEF\xBF\xBD";
    else if (text[0] == '\\' || text[0] == '"')
      value.append(1, '\\').append(1, text[0]);
    else if (text[0] == '\n')
      value += "\\n";
    else
      value += text.substr(0, length);
    text.remove_prefix(std::max<std::size_t>(length, 1));
  }
  return value;
}

std::string metric_seconds(std::uint64_t ms) {
  std::array<char, 40> text{};
  std::snprintf(text.data(), text.size(), "%llu.%03llu", static_cast<unsigned long long>(ms / 1000),
                static_cast<unsigned long long>(ms % 1000));
  return text.data();
}

std::string metric_header(const std::string& name, const char* help, const char* type) {
  return "# HELP " + name + " " + help + "\n# TYPE " + name + " " + type + "\n";
}

}  // namespace klock
