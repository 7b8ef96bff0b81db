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
constexpr off_t k_pins = off_t{1} << 62;

ByteRange spellings_at(off_t offset, std::size_t position) {
  return {k_pins | (offset / 4096) << 40 | static_cast<off_t>(position) << 32, off_t{1} << 32};
}

}  // namespace

// From the end, so that whoever finds the beginning finds it all.
void pin_text(int fd, off_t offset, std::string_view text) {
  text = text.substr(0, k_longest_pinned);
  for (std::size_t position = (text.size() + 3) / sizeof(Letters); position-- > 0;) {
    Letters letters{};
    text.copy(letters.data(), letters.size(), position * letters.size());
    const off_t byte = spellings_at(offset, position).start + std::bit_cast<std::uint32_t>(letters);
    try_lock_bytes(fd, {byte, 1}, ByteLock::shared);
  }
}

void unpin_texts(int fd) {
  unlock_bytes(fd, {k_pins, 0});
}

std::string pinned_text(int fd, off_t offset) {
  std::string text;
  for (std::size_t position = 0; text.size() < k_longest_pinned; ++position) {
    std::optional<ForeignLock> found;
    if (find_lock(fd, spellings_at(offset, position), ByteLock::exclusive, found) != 0 || !found) break;
    const auto letters = std::bit_cast<Letters>(static_cast<std::uint32_t>(found->range.start));
    text.append(letters.begin(), letters.end());
  }
  text.resize(std::min(text.size(), text.find('\0')));
  return text;
}

}  // namespace klock
