// SPDX-License-Identifier: MIT
#include "app/each/list/item_list.hpp"

#include "app/items/item_name.hpp"
#include "util/interrupt.hpp"

#include <poll.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

namespace klock {
namespace {

constexpr char k_split_hint[] = "split it, and run klock each for every part";
constexpr std::size_t k_bytes_per_read = std::size_t{64} << 10;
// An item has a view here and one in the schedule, and a few bytes of state.
constexpr std::size_t k_bytes_per_item = 2 * sizeof(std::string_view) + 8;
constexpr Duration k_slow_list = std::chrono::seconds(5);

Status check_lines(std::string_view text) {
  if (text.find('\0') != text.npos)
    return failure(ErrorKind::bad_input, "the list contains a NUL byte",
                   "use -0 for the output of find -print0, or convert UTF-16 to UTF-8");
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

// A hash table of positions in a list. With ten million items, std::unordered_set would take four times the
// memory.
class SeenItems {
 public:
  SeenItems(const ItemTexts& items, std::size_t most, bool null)
      : items_(items), null_(null), buckets_(most + most / 2 + 1) {}

  // The item that has the identity of `item`. If there is none, the caller must append `item` to the list.
  std::optional<std::string_view> find(std::string_view item) {
    const std::string identity = identity_of(item, null_);
    const auto hash = static_cast<std::uint32_t>(std::hash<std::string>()(identity));
    std::size_t at = hash % buckets_.size();
    for (; buckets_[at].place != 0; at = (at + 1) % buckets_.size())
      if (buckets_[at].hash == hash && identity_of(items_[buckets_[at].place - 1], null_) == identity)
        return items_[buckets_[at].place - 1];
    buckets_[at] = {hash, static_cast<std::uint32_t>(items_.size() + 1)};
    return std::nullopt;
  }

 private:
  struct Bucket {
    std::uint32_t hash = 0, place = 0;  // `place` counts from 1
  };

  const ItemTexts& items_;
  const bool null_;
  std::vector<Bucket> buckets_;
};

Unexpected<Error> lack_of_memory() {
  return failure(ErrorKind::bad_input, "the list does not fit into the memory", k_split_hint);
}

// A container that cannot grow ends the process, so we ask for the memory beforehand.
Status check_memory(std::size_t bytes) {
  void* const trial = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (trial == MAP_FAILED) return lack_of_memory();
  munmap(trial, bytes);
  return {};
}

Status make_room(ListText& text, std::size_t room) {
  void* const moved = std::realloc(text.bytes.get(), room);
  if (moved == nullptr) return lack_of_memory();
  static_cast<void>(text.bytes.release());
  text.bytes.reset(static_cast<char*>(moved));
  return {};
}

}  // namespace

Result<ListText> read_list(int fd, bool null, const std::function<void()>& on_slow) {
  ListText text;
  Instant slow = BootClock::now() + k_slow_list;
  for (std::size_t room = 0, last_end = 0; text.size - last_end <= 2 * k_longest_item;) {
    if (text.size > k_largest_list)
      return failure(ErrorKind::bad_input, "the list is larger than 1 GiB", k_split_hint);
    if (text.size == room) KLOCK_CHECK(make_room(text, room += std::max(room / 8, k_bytes_per_read)));
    if (wait_ready(fd, POLLIN, slow, {}) == Ready::timeout || BootClock::now() >= slow) {
      slow = k_never;
      on_slow();
    }
    const ssize_t got = read(fd, text.bytes.get() + text.size, std::min(room - text.size, k_bytes_per_read));
    if (got == 0) break;
    if (got < 0 && errno != EINTR && errno != EAGAIN)
      return failure(ErrorKind::bad_input,
                     std::string("cannot read the list from standard input: ") + std::strerror(errno));
    const std::size_t start =
        std::exchange(text.size, text.size + static_cast<std::size_t>(std::max<ssize_t>(got, 0)));
    if (const std::size_t end = text.view().substr(start).rfind(null ? '\0' : '\n');
        end != std::string_view::npos)
      last_end = start + end;
  }
  return text;
}

Result<ItemTexts> split_list(std::string_view text, bool null, std::size_t more_per_item) {
  if (!null) KLOCK_CHECK(check_lines(text));
  ItemTexts items;
  const auto ends = static_cast<std::size_t>(std::ranges::count(text, null ? '\0' : '\n'));
  const std::size_t most = std::min(ends, k_most_list_items) + 1;
  KLOCK_CHECK(check_memory(most * (k_bytes_per_item + more_per_item)));
  items.reserve(most);
  SeenItems seen(items, items.capacity(), null);
  for (std::size_t at = 0, number = 1; at < text.size(); ++number) {
    std::string_view item = text.substr(at, text.find(null ? '\0' : '\n', at) - at);
    at += item.size() + 1;
    const auto place = [&] { return (null ? "item " : "line ") + std::to_string(number) + " of the list"; };
    const bool is_cut = item.size() >= 2 * k_longest_item;  // by read_list(), perhaps
    if (!null) item = item_of_line(item);
    if (item.size() > k_longest_item || is_cut)
      return failure(ErrorKind::bad_input, place() + " is longer than 100 KiB",
                     null ? "with -0, each item must end with NUL" : "each line is one item");
    if (item.find_first_not_of(null ? "" : " \t") == item.npos) continue;
    if (const auto earlier = seen.find(item)) {
      if (*earlier == item || bare_item(*earlier, null) == bare_item(item, null)) continue;
      return failure(
          ErrorKind::bad_input,
          place() + " differs from an earlier one only in the password of its URL, so both would be one item",
          "list a name for each, and let the command look up its URL");
    }
    if (items.size() == k_most_list_items)
      return failure(ErrorKind::bad_input, "the list has more than 10,000,000 items", k_split_hint);
    items.push_back(item);
  }
  return items;
}

}  // namespace klock
