// SPDX-License-Identifier: MIT
#include "util/account.hpp"

#include "util/small_file.hpp"

#include <algorithm>
#include <string_view>

namespace klock {
namespace {

std::string_view field_of(std::string_view line, int number) {
  for (; number > 0; --number) line.remove_prefix(std::min(line.find(':'), line.size() - 1) + 1);
  return line.substr(0, line.find(':'));
}

}  // namespace

Account account_of(uid_t uid) {
  const std::string wanted = std::to_string(uid);
  static const std::string accounts = read_small_file("/etc/passwd", std::size_t{1} << 20);
  for (std::size_t at = 0; at < accounts.size();) {
    const std::size_t end = std::min(accounts.find('\n', at), accounts.size());
    const std::string_view line = std::string_view(accounts).substr(at, end - at);
    if (field_of(line, 2) == wanted) return {std::string(field_of(line, 0)), std::string(field_of(line, 5))};
    at = end + 1;
  }
  return {};
}

}  // namespace klock
