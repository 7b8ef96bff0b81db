// SPDX-License-Identifier: MIT
#include "flock/file_tags.hpp"

#include "proc/file_locks.hpp"
#include "util/random.hpp"
#include "util/text/digest.hpp"

#include <charconv>

namespace klock {
namespace {

// Different versions of klock read each other's successor tags, so these offsets must not change.
constexpr off_t k_description_tags = off_t{1} << 62;
constexpr off_t k_successor_tags = k_description_tags + (off_t{1} << 61);
constexpr off_t k_tags_of_a_purpose = off_t{1} << 32;

off_t digest_number(const std::string& text, std::size_t digits) {
  const std::string digest = sha1_hex(text);
  off_t number = 0;
  std::from_chars(digest.data(), digest.data() + digits, number, 16);
  return number;
}

}  // namespace

std::optional<ByteRange> tag_description(int fd, const std::string& purpose) {
  const off_t first = k_description_tags + digest_number(purpose, 7) * k_tags_of_a_purpose;
  unlock_bytes(fd, {first, k_tags_of_a_purpose});
  const ByteRange tag{first + static_cast<off_t>(random_below(k_tags_of_a_purpose)), 1};
  return put_tag(fd, tag) ? std::optional(tag) : std::nullopt;
}

void untag_description(int fd) {
  unlock_bytes(fd, {k_description_tags, k_successor_tags - k_description_tags});
}

ByteRange successor_tag(const std::string& id) {
  return {k_successor_tags + digest_number(id, 15), 1};
}

bool has_successor_tag(int fd) {
  return has_byte_lock_from(fd, k_successor_tags);
}

// A descriptor that is open only for writing cannot take a shared lock.
bool put_tag(int fd, ByteRange tag) {
  const bool is_write_only = (fcntl(fd, F_GETFL) & O_ACCMODE) == O_WRONLY;
  return try_lock_bytes(fd, tag, is_write_only ? ByteLock::exclusive : ByteLock::shared) == 0;
}

// A longer lock is another program's, and may hide a tag.
bool is_tag_present(int fd, ByteRange tag) {
  std::optional<ForeignLock> found;
  return find_lock(fd, tag, ByteLock::exclusive, found) == 0 && found && found->range.length == 1;
}

bool is_tag_absent(int fd, ByteRange tag) {
  std::optional<ForeignLock> found;
  return find_lock(fd, tag, ByteLock::exclusive, found) == 0 && !found;
}

}  // namespace klock
