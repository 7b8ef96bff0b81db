// SPDX-License-Identifier: MIT
#include "store/local/cross_user/holder_tags.hpp"

#include "util/files/byte_locks.hpp"

#include <array>
#include <charconv>
#include <cinttypes>
#include <cstdio>

namespace klock {
namespace {

constexpr int k_id_bits = 4 * Token::k_id_size;
constexpr int k_tag_bits = 27;
constexpr int k_value_bits = 32;
constexpr off_t k_place_size = off_t{1} << k_id_bits;
constexpr off_t k_details_at = off_t{1} << 62;
constexpr off_t k_first_slot = 2;
static_assert((k_first_slot + off_t{k_most_slots}) * k_place_size <= k_details_at);

enum class Detail { uid, pid, pid_namespace, fence_high, fence_low, since, slots, joined };
constexpr Duration k_since_unit = std::chrono::milliseconds(100);

ByteRange places_of(Mode mode) {
  if (mode == Mode::slots) return {k_first_slot * k_place_size, off_t{k_most_slots} * k_place_size};
  return {mode == Mode::shared ? k_place_size : 0, k_place_size};
}

ByteRange place_of(const PublicHold& public_hold) {
  const off_t slot = public_hold.mode == Mode::slots ? static_cast<off_t>(public_hold.slot) : 0;
  return {places_of(public_hold.mode).start + slot * k_place_size, k_place_size};
}

ByteRange values_of(Detail detail, off_t id) {
  const off_t tag = static_cast<off_t>(detail) << k_tag_bits | id >> (k_id_bits - k_tag_bits);
  return {k_details_at + (tag << k_value_bits), off_t{1} << k_value_bits};
}

ByteRange confirmation_of(std::uint64_t fence) {
  constexpr std::uint64_t k_offsets = std::uint64_t{1} << (k_tag_bits + k_value_bits);
  return {values_of(Detail::joined, 0).start + static_cast<off_t>(fence % k_offsets), 1};
}

bool is_any_locked(int fd, ByteRange range) {
  std::optional<ForeignLock> found;
  return find_lock(fd, range, ByteLock::exclusive, found) != 0 || found.has_value();
}

// Returns up to `most` of the bytes in `all` that have a lock of their own. The kernel reports an arbitrary
// lock in a range, so the parts before and after that lock are searched again. A lock on several bytes is
// another program's.
std::vector<off_t> locked_bytes(int fd, ByteRange all, std::size_t most = SIZE_MAX) {
  std::vector<off_t> bytes;
  for (std::vector<ByteRange> unsearched{all}; !unsearched.empty() && bytes.size() < most;) {
    const ByteRange range = unsearched.back();
    unsearched.pop_back();
    std::optional<ForeignLock> found;
    find_lock(fd, range, ByteLock::exclusive, found);
    if (!found) continue;
    const auto [start, length] = found->range;
    if (length == 1) bytes.push_back(start);
    if (start > range.start) unsearched.push_back({range.start, start - range.start});
    // This compares last bytes, because the offset after the last detail does not fit into off_t.
    const off_t last = range.start + (range.length - 1);
    if (length != 0 && start + (length - 1) < last)
      unsearched.push_back({start + length, last - (start + (length - 1))});
  }
  return bytes;
}

std::optional<off_t> some_locked_byte(int fd, ByteRange range) {
  const std::vector<off_t> bytes = locked_bytes(fd, range, 1);
  return bytes.empty() ? std::nullopt : std::optional(bytes.front());
}

// Returns the `place` byte of every holder tag.
std::vector<off_t> tag_bytes(int fd) {
  return locked_bytes(fd, {0, k_details_at});
}

std::string id_at(off_t byte) {
  std::array<char, 17> digits{};
  std::snprintf(digits.data(), digits.size(), "%012" PRIx64, static_cast<std::uint64_t>(byte % k_place_size));
  return digits.data();
}

// Returns nullopt if the holder tag disappeared while we read it.
std::optional<PublicHold> read_holder_tag(int fd, off_t byte) {
  const off_t id = byte % k_place_size;
  const off_t place = byte / k_place_size;
  const auto read = [&](Detail detail) {
    return static_cast<std::uint32_t>(some_locked_byte(fd, values_of(detail, id)).value_or(0));
  };
  PublicHold public_hold{id_at(byte)};
  if (place > 0) public_hold.mode = place < k_first_slot ? Mode::shared : Mode::slots;
  if (public_hold.mode == Mode::slots) public_hold.slot = static_cast<std::size_t>(place - k_first_slot);
  public_hold.slots = read(Detail::slots);
  public_hold.fence = std::uint64_t{read(Detail::fence_high)} << k_value_bits | read(Detail::fence_low);
  public_hold.since = Instant(k_since_unit * read(Detail::since));
  public_hold.uid = read(Detail::uid);
  public_hold.pid = static_cast<pid_t>(read(Detail::pid));
  public_hold.pid_namespace = read(Detail::pid_namespace);
  public_hold.joined = read(Detail::joined) != 0;
  if (!is_any_locked(fd, {byte, 1})) return std::nullopt;
  return public_hold;
}

}  // namespace

int put_holder_tag(int fd, const PublicHold& public_hold) {
  off_t id = 0;
  std::from_chars(public_hold.id.data(), public_hold.id.data() + public_hold.id.size(), id, 16);
  const auto show = [&](Detail detail, auto value) {
    const auto number = static_cast<std::uint32_t>(value);
    if (number != 0) try_lock_bytes(fd, {values_of(detail, id).start + number, 1}, ByteLock::shared);
  };
  show(Detail::uid, public_hold.uid);
  show(Detail::pid, public_hold.pid);
  show(Detail::pid_namespace, public_hold.pid_namespace);
  show(Detail::fence_high, public_hold.fence >> k_value_bits);
  show(Detail::fence_low, public_hold.fence);
  show(Detail::since, public_hold.since.time_since_epoch() / k_since_unit);
  show(Detail::slots, public_hold.slots);
  show(Detail::joined, public_hold.joined);
  // The `place` byte is locked last, so that a process that finds it also finds the details.
  return try_lock_bytes(fd, {place_of(public_hold).start + id, 1}, ByteLock::shared);
}

void remove_holder_tag(int fd) {
  unlock_bytes(fd, {});
}

bool has_conflicting_tag(int fd, const PublicHold& public_hold) {
  if (public_hold.mode == Mode::exclusive) return is_any_locked(fd, {0, k_details_at});
  return (public_hold.mode == Mode::slots && is_any_locked(fd, place_of(public_hold))) ||
         is_any_locked(fd, places_of(Mode::exclusive));
}

std::optional<PublicHold> any_holder_tag(int fd, Mode mode) {
  const auto byte = some_locked_byte(fd, places_of(mode));
  return byte ? read_holder_tag(fd, *byte) : std::nullopt;
}

bool has_joined_tag(int fd) {
  return is_any_locked(fd, {values_of(Detail::joined, 0).start, off_t{1} << (k_tag_bits + k_value_bits)});
}

void confirm_hold(int fd, std::uint64_t fence) {
  try_lock_bytes(fd, confirmation_of(fence), ByteLock::shared);
}

bool is_confirmed(int fd, std::uint64_t fence) {
  return some_locked_byte(fd, confirmation_of(fence)).has_value();
}

std::vector<PublicHold> all_holder_tags(int fd) {
  std::vector<PublicHold> tags;
  for (const off_t byte : tag_bytes(fd))
    if (auto tag = read_holder_tag(fd, byte)) tags.push_back(*std::move(tag));
  return tags;
}

std::vector<std::string> holder_tag_ids(int fd) {
  std::vector<std::string> ids;
  for (const off_t byte : tag_bytes(fd)) ids.push_back(id_at(byte));
  return ids;
}

}  // namespace klock
