// SPDX-License-Identifier: MIT
#include "app/each/list/item_list.hpp"

#include "util/interrupt.hpp"

#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <unordered_set>

namespace klock {
namespace {

constexpr char k_split_hint[] = "split it, and call klock each for every part";

Status check_lines(std::string_view text) {
  if (text.find('\0') != text.npos)
    return failure(ErrorKind::bad_input, "the list contains a NUL byte",
                   "give -0 for the output of find -print0, or convert UTF-16 to UTF-8");
  if (text.find('\n') == text.npos && text.find_first_not_of('\r', text.find('\r')) != text.npos)
    return failure(ErrorKind::bad_input, "the list has carriage returns, but no line feed",
                   R"(convert it with tr '\r' '\n')");
  return {};
}

// In `cat a b`, a byte order mark may stand before any line.
std::string_view item_of_line(std::string_view line) {
  constexpr std::string_view k_byte_order_mark = "\xEF\xBB\xBF";
  while (line.starts_with(k_byte_order_mark)) line.remove_prefix(k_byte_order_mark.size());
  while (line.ends_with('\r')) line.remove_suffix(1);
  return line;
}

}  // namespace

Result<std::string> read_list(int fd) {
  if (isatty(fd) == 1)
    return failure(ErrorKind::usage, "the list of items comes from standard input, which is a terminal",
                   "use a pipe or <FILE, as in: find in -type f | klock each ...");
  std::string text;
  std::vector<char> buffer(std::size_t{64} << 10);
  for (;;) {
    const ssize_t got = read(fd, buffer.data(), buffer.size());
    if (got == 0) return text;
    if (got < 0 && errno != EINTR && errno != EAGAIN)
      return failure(ErrorKind::bad_input,
                     std::string("cannot read the list from standard input: ") + std::strerror(errno));
    if (got < 0)
      wait_ready(fd, POLLIN, k_never, {});
    else if (const auto size = static_cast<std::size_t>(got); text.size() + size <= k_largest_list)
      text.append(buffer.data(), size);
    else
      return failure(ErrorKind::bad_input, "the list is larger than 256 MiB", k_split_hint);
  }
}

Result<Items> split_list(std::string_view text, bool null) {
  if (!null) KLOCK_CHECK(check_lines(text));
  Items items;
  std::unordered_set<std::string_view> seen;
  for (std::size_t at = 0, number = 1; at < text.size(); ++number) {
    std::string_view item = text.substr(at, text.find(null ? '\0' : '\n', at) - at);
    at += item.size() + 1;
    if (!null) item = item_of_line(item);
    if (item.size() > k_longest_item)
      return failure(
          ErrorKind::bad_input,
          (null ? "item " : "line ") + std::to_string(number) + " of the list is longer than 4,096 bytes",
          null ? "with -0, each item must end with NUL" : "each line is one item");
    if (item.find_first_not_of(null ? "" : " \t") == item.npos || !seen.insert(item).second) continue;
    if (items.size() == k_most_list_items)
      return failure(ErrorKind::bad_input, "the list has more than 1,000,000 items", k_split_hint);
    items.push_back(item);
  }
  return items;
}

}  // namespace klock
