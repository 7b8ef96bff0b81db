// SPDX-License-Identifier: MIT
#include "store/local/lockfile/enospc_fallback.hpp"

#include "util/files/byte_locks.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>

namespace klock {
namespace {

using Letters = std::array<char, 4>;
constexpr off_t k_texts_at = off_t{1} << 62;

ByteRange bytes_for_position(off_t offset, std::size_t position) {
  return {k_texts_at | (offset / 4096) << 40 | static_cast<off_t>(position) << 32, off_t{1} << 32};
}

}  // namespace

// The text is stored from its end backwards, so that a reader who finds the beginning finds the whole text.
void put_text_in_locks(int fd, off_t offset, std::string_view text) {
  text = text.substr(0, k_longest_text_in_locks);
  for (std::size_t position = (text.size() + 3) / sizeof(Letters); position-- > 0;) {
    Letters letters{};
    text.copy(letters.data(), letters.size(), position * letters.size());
    const off_t byte = bytes_for_position(offset, position).start + std::bit_cast<std::uint32_t>(letters);
    try_lock_bytes(fd, {byte, 1}, ByteLock::shared);
  }
}

void drop_texts_in_locks(int fd) {
  unlock_bytes(fd, {k_texts_at, 0});
}

std::string read_text_in_locks(int fd, off_t offset) {
  std::string text;
  for (std::size_t position = 0; text.size() < k_longest_text_in_locks; ++position) {
    std::optional<ForeignLock> found;
    if (find_lock(fd, bytes_for_position(offset, position), ByteLock::exclusive, found) != 0 || !found) break;
    const auto letters = std::bit_cast<Letters>(static_cast<std::uint32_t>(found->range.start));
    text.append(letters.begin(), letters.end());
  }
  text.resize(std::min(text.size(), text.find('\0')));
  return text;
}

}  // namespace klock
