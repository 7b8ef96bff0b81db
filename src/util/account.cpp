// SPDX-License-Identifier: MIT
#include "util/account.hpp"

#include "util/small_file.hpp"
#include "util/text/number.hpp"

#include <algorithm>
#include <string_view>

namespace klock {
namespace {

std::string_view field_of(std::string_view line, int number) {
  for (; number > 0; --number) line.remove_prefix(std::min(line.find(':'), line.size() - 1) + 1);
  return line.substr(0, line.find(':'));
}

// The first line that has `wanted` in that field, or "".
std::string_view line_with(int number, std::string_view wanted) {
  static const std::string accounts = read_small_file("/etc/passwd", std::size_t{1} << 20);
  for (std::size_t at = 0; at < accounts.size();) {
    const std::size_t end = std::min(accounts.find('\n', at), accounts.size());
    const std::string_view line = std::string_view(accounts).substr(at, end - at);
    if (field_of(line, number) == wanted) return line;
    at = end + 1;
  }
  return {};
}

}  // namespace

Account account_of(uid_t uid) {
  const std::string_view line = line_with(2, std::to_string(uid));
  return {std::string(field_of(line, 0)), std::string(field_of(line, 5))};
}

std::optional<uid_t> uid_of(std::string_view name) {
  return to_number<uid_t>(field_of(line_with(0, name), 2));
}

}  // namespace klock
