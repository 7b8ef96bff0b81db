// SPDX-License-Identifier: MIT
#include "store/local/cross_user/badges.hpp"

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

ByteRange place_of(const Occupant& occupant) {
  const off_t slot = occupant.mode == Mode::slots ? static_cast<off_t>(occupant.slot) : 0;
  return {places_of(occupant.mode).start + slot * k_place_size, k_place_size};
}

ByteRange values_of(Detail detail, off_t id) {
  const off_t tag = static_cast<off_t>(detail) << k_tag_bits | id >> (k_id_bits - k_tag_bits);
  return {k_details_at + (tag << k_value_bits), off_t{1} << k_value_bits};
}

bool is_any_locked(int fd, ByteRange range) {
  std::optional<ForeignLock> found;
  return find_lock(fd, range, ByteLock::exclusive, found) != 0 || found.has_value();
}

// A longer lock is some other program's.
std::optional<off_t> some_locked_byte(int fd, ByteRange range) {
  std::optional<ForeignLock> found;
  if (range.length > 0) find_lock(fd, range, ByteLock::exclusive, found);
  if (!found || found->range.length != 1) return std::nullopt;
  return found->range.start;
}

// The kernel names any one lock of a range: the others are before and behind it.
std::vector<off_t> badge_bytes(int fd) {
  std::vector<off_t> bytes;
  for (std::vector<ByteRange> unsearched{{0, k_details_at}}; !unsearched.empty();) {
    const ByteRange range = unsearched.back();
    unsearched.pop_back();
    const auto byte = some_locked_byte(fd, range);
    if (!byte) continue;
    bytes.push_back(*byte);
    unsearched.push_back({range.start, *byte - range.start});
    unsearched.push_back({*byte + 1, range.start + range.length - *byte - 1});
  }
  return bytes;
}

std::string id_at(off_t byte) {
  std::array<char, 17> digits{};
  std::snprintf(digits.data(), digits.size(), "%012" PRIx64, static_cast<std::uint64_t>(byte % k_place_size));
  return digits.data();
}

// nullopt: it disappeared while we read it.
std::optional<Occupant> read_badge(int fd, off_t byte) {
  const off_t id = byte % k_place_size;
  const off_t place = byte / k_place_size;
  const auto read = [&](Detail detail) {
    return static_cast<std::uint32_t>(some_locked_byte(fd, values_of(detail, id)).value_or(0));
  };
  Occupant occupant{id_at(byte)};
  if (place > 0) occupant.mode = place < k_first_slot ? Mode::shared : Mode::slots;
  if (occupant.mode == Mode::slots) occupant.slot = static_cast<std::size_t>(place - k_first_slot);
  occupant.slots = read(Detail::slots);
  occupant.fence = std::uint64_t{read(Detail::fence_high)} << k_value_bits | read(Detail::fence_low);
  occupant.since = Instant(k_since_unit * read(Detail::since));
  occupant.uid = read(Detail::uid);
  occupant.pid = static_cast<pid_t>(read(Detail::pid));
  occupant.pid_namespace = read(Detail::pid_namespace);
  occupant.joined = read(Detail::joined) != 0;
  if (!is_any_locked(fd, {byte, 1})) return std::nullopt;
  return occupant;
}

}  // namespace

int show_badge(int fd, const Occupant& occupant) {
  off_t id = 0;
  std::from_chars(occupant.id.data(), occupant.id.data() + occupant.id.size(), id, 16);
  const auto show = [&](Detail detail, auto value) {
    const auto number = static_cast<std::uint32_t>(value);
    if (number != 0) try_lock_bytes(fd, {values_of(detail, id).start + number, 1}, ByteLock::shared);
  };
  show(Detail::uid, occupant.uid);
  show(Detail::pid, occupant.pid);
  show(Detail::pid_namespace, occupant.pid_namespace);
  show(Detail::fence_high, occupant.fence >> k_value_bits);
  show(Detail::fence_low, occupant.fence);
  show(Detail::since, occupant.since.time_since_epoch() / k_since_unit);
  show(Detail::slots, occupant.slots);
  show(Detail::joined, occupant.joined);
  // Last, so that whoever finds it finds the details.
  return try_lock_bytes(fd, {place_of(occupant).start + id, 1}, ByteLock::shared);
}

void remove_badge(int fd) {
  unlock_bytes(fd, {});
}

bool is_badge_in_the_way(int fd, const Occupant& occupant) {
  if (occupant.mode == Mode::exclusive) return is_any_locked(fd, {0, k_details_at});
  return (occupant.mode == Mode::slots && is_any_locked(fd, place_of(occupant))) ||
         is_any_locked(fd, places_of(Mode::exclusive));
}

std::optional<Occupant> some_badge(int fd, Mode mode) {
  const auto byte = some_locked_byte(fd, places_of(mode));
  return byte ? read_badge(fd, *byte) : std::nullopt;
}

std::vector<Occupant> all_badges(int fd) {
  std::vector<Occupant> badges;
  for (const off_t byte : badge_bytes(fd))
    if (auto badge = read_badge(fd, byte)) badges.push_back(*std::move(badge));
  return badges;
}

std::vector<std::string> badge_ids(int fd) {
  std::vector<std::string> ids;
  for (const off_t byte : badge_bytes(fd)) ids.push_back(id_at(byte));
  return ids;
}

}  // namespace klock
