// SPDX-License-Identifier: MIT
#include "store/local/lockfile/holder_table.hpp"

#include "lease/lock_store.hpp"
#include "util/random.hpp"
#include "util/text/number.hpp"

#include <sched.h>
#include <time.h>

#include <algorithm>
#include <iterator>
#include <utility>

namespace klock {
namespace {

constexpr int k_fence_tries = 100;

HolderIndex index_at(Mode mode, HolderIndex number) {
  return mode == Mode::slots ? 2 * number : 2 * number + 1;
}

bool is_slot(HolderIndex index) {
  return index % 2 == 0;
}

bool is_reserved(const LockFile& file, HolderIndex index) {
  const auto record = read_hold(file, index);
  return record && reserved_until(file, *record, index);
}

// Whether the byte of `index` is locked by a holder. Joined runs do not count.
Result<bool> has_holder(const LockFile& file, HolderIndex index) {
  if (index != k_exclusive_index) return file.has_holder_in(index, index + 1);
  KLOCK_TRY(kind, file.hold_kind());
  return kind == ByteLock::exclusive;
}

// Returns the --slots number in the first reserved slot's record, or nullopt if no slot is reserved. Also
// gives up with nullopt at a slot that a process holds: that process has checked the reservations already,
// and LockFile::other_cap() tells its --slots number.
std::optional<std::size_t> reserved_slot_count(const LockFile& file) {
  // The first slot is usually the answer, and listing all indexes costs a system call for each.
  for (const std::size_t most : {std::size_t{2}, SIZE_MAX}) {
    const std::vector<HolderIndex> indexes = written_indexes(file, most);
    for (const HolderIndex index : indexes) {
      if (!is_slot(index)) continue;
      const auto record = read_hold(file, index);
      if (record && reserved_until(file, *record, index)) return record->slots;
      if (file.has_holder_in(index, index + 1).value_or(false)) return std::nullopt;
    }
    if (indexes.size() < most) break;
  }
  return std::nullopt;
}

// Picks the number (for index_at()) that a reader tries after `count` failed tries. The first numbers are
// tried in order, so that a few readers are shown in their order of arrival. After those the number is
// random, from a range that doubles with each try. Among a thousand readers this takes about two dozen tries.
HolderIndex reader_number(HolderIndex count) {
  constexpr HolderIndex k_in_order = 16;
  if (count < k_in_order) return count;
  const HolderIndex doublings = std::min<HolderIndex>(count - k_in_order + 1, 26);
  const HolderIndex range = std::min(k_in_order << doublings, LockFile::k_index_limit / 2);
  return static_cast<HolderIndex>(random_below(static_cast<std::uint64_t>(range)));
}

}  // namespace

std::size_t slot_at(HolderIndex index) {
  return static_cast<std::size_t>(index / 2);
}

std::size_t SlotOrder::at(std::size_t count) {
  constexpr std::size_t k_in_order = 16;
  if (count < k_in_order) return count;
  if (!offset_) offset_ = random_below(slots_ - k_in_order);
  return k_in_order + (count + *offset_) % (slots_ - k_in_order);
}

std::vector<Reservation> shared_reservations(const LockFile& file) {
  std::vector<Reservation> reserved;
  for (const HolderIndex index : written_indexes(file)) {
    auto record = read_hold(file, index);
    if (!record) continue;
    if (const auto until = reserved_until(file, *record, index))
      reserved.push_back({index, *std::move(record), *until});
  }
  return reserved;
}

std::optional<Reservation> reservation(const LockFile& file, Mode mode) {
  std::optional<Reservation> longest;
  if (auto record = read_hold(file))
    if (const auto until = reserved_until(file, *record))
      longest = {k_exclusive_index, *std::move(record), *until};
  if (mode != Mode::exclusive) return longest;
  for (Reservation& one : shared_reservations(file))
    if (!longest || one.until > longest->until) longest = std::move(one);
  return longest;
}

bool is_reserved_against(const LockFile& file, Mode mode, std::optional<HolderIndex> except) {
  const auto counts = [&](HolderIndex index) { return index != except && is_reserved(file, index); };
  if (counts(k_exclusive_index)) return true;
  if (mode != Mode::exclusive) return false;
  // Check the last index first, as the holds at the first indexes tend to end first.
  const HolderIndex limit = holder_record_count(file);
  return limit > 0 && (counts(limit - 1) || std::ranges::any_of(written_indexes(file), counts));
}

// The --slots number that the other holders use; `ours` if there are none. A slot that is only reserved, or
// kept only by joined runs, has no locked `cap` byte, so its number comes from its record.
Result<std::size_t> others_slot_count(const LockFile& file, std::size_t ours) {
  KLOCK_TRY(cap, file.other_cap(ours));
  if (cap) return *cap;
  if (const auto reserved = reserved_slot_count(file)) return *reserved;
  KLOCK_TRY(joined, file.joined_indexes());
  for (const HolderIndex index : joined)
    if (const auto record = is_slot(index) ? read_hold(file, index) : std::nullopt;
        record && record->slots > 0)
      return record->slots;
  return ours;
}

// Each slot holder locks its own `cap` byte before it checks for others. So of two processes with different
// --slots numbers, at least one sees the other.
Result<std::optional<HolderIndex>> take_index(LockFile& file, Mode mode, std::size_t slots) {
  HolderIndex limit = LockFile::k_index_limit / 2;
  SlotOrder order(slots);
  if (mode == Mode::slots) {
    limit = static_cast<HolderIndex>(slots);
    KLOCK_CHECK(file.try_lock_slot_count(slots));
    KLOCK_TRY(other, others_slot_count(file, slots));
    if (other != slots) return other_slots(other, slots);
  }
  for (HolderIndex count = 0; count < limit; ++count) {
    const HolderIndex number = mode == Mode::slots
                                   ? static_cast<HolderIndex>(order.at(static_cast<std::size_t>(count)))
                                   : reader_number(count);
    const HolderIndex index = index_at(mode, number);
    // The kernel finds a holder's byte sooner than it rules out a record in byte locks, which takes a walk
    // through the locks of all holders.
    if ((count > 0 && has_holder(file, index).value_or(false)) || is_reserved(file, index)) continue;
    KLOCK_TRY(taken, file.try_lock_index(index));
    if (!taken) continue;
    // Check for joined runs only after locking the index: a joining run locks its `join` byte first and then
    // checks for the holder, so at least one of us sees the other.
    KLOCK_TRY(joined, record_left(file, index));
    if (!joined) return index;
    file.unlock_index(index);
  }
  return std::nullopt;
}

Result<bool> has_free_slot(const LockFile& file, std::size_t slots) {
  std::vector<HolderIndex> taken;
  for (const Reservation& one : shared_reservations(file))
    if (is_slot(one.index)) taken.push_back(one.index);
  KLOCK_TRY(indexes, kept_indexes(file));
  std::copy_if(indexes.begin(), indexes.end(), std::back_inserter(taken), is_slot);
  std::sort(taken.begin(), taken.end());
  taken.erase(std::unique(taken.begin(), taken.end()), taken.end());
  return taken.size() < slots;
}

// Several readers or slot holders may need a fence at once, so each increments the stored fence while it has
// the byte `fence` locked. If a process is frozen with that byte, the others go on without the byte, and only
// the clock keeps their fences ascending.
Result<NextFence> next_fence(LockFile& file, Mode mode, std::uint64_t last, const FenceClock& clock) {
  const auto above = [&] {
    const std::uint64_t greatest = std::max(last, read_fence(file));
    const bool restarted = greatest >= k_fence_limit;
    return NextFence{std::max(clock.now_us(), restarted ? 0 : greatest + 1), restarted};
  };
  if (mode == Mode::exclusive) return above();
  bool locked = false;
  for (int i = 0; i < k_fence_tries && !locked; ++i) {
    if (i > 0) sched_yield();
    KLOCK_TRY(taken, file.try_fence());
    locked = taken;
  }
  const NextFence fence = above();
  (void)write_fence(file, fence.value);  // if the disk is full, the clock keeps fences ascending
  if (locked) file.drop_fence();
  return fence;
}

Result<std::optional<FoundHold>> find_hold(const LockFile& file, const Token& token) {
  const std::string id = token.id();
  for (const HolderIndex index : indexes_of(file, id)) {
    auto record = read_hold(file, index);
    if (!record || record->id != id || record->left || record->proof != proof_of(token)) continue;
    const auto until = detached_until(file, *record, index);
    KLOCK_TRY(is_held, record->detached ? until.has_value() : has_holder(file, index));
    if (is_held) return FoundHold{index, *std::move(record), until};
  }
  return std::nullopt;
}

Result<std::optional<FoundHold>> find_joined(const LockFile& file, const Token& joiner) {
  KLOCK_TRY(indexes, file.joined_indexes());
  const Joiner who = joiner_of(joiner);
  for (const HolderIndex index : indexes) {
    KLOCK_TRY(joined, file.is_joined(index, who));
    auto record = joined ? read_hold(file, index) : std::nullopt;
    if (!record) continue;
    const auto until = detached_until(file, *record, index);
    return FoundHold{index, *std::move(record), until};
  }
  return std::nullopt;
}

Result<bool> record_left(LockFile& file, HolderIndex index) {
  KLOCK_TRY(joined, file.is_joined(index));
  if (!joined) return false;
  auto record = read_hold(file, index);
  if (record && !std::exchange(record->left, true)) (void)write_hold(file, *record, index);
  return true;
}

Result<std::vector<HolderIndex>> kept_indexes(const LockFile& file) {
  KLOCK_TRY(indexes, file.indexes());
  KLOCK_TRY(joined, file.joined_indexes());
  std::vector<HolderIndex> kept;
  std::set_union(indexes.begin(), indexes.end(), joined.begin(), joined.end(), std::back_inserter(kept));
  return kept;
}

std::vector<Reservation> unkept_reservations(const LockFile& file, const std::vector<HolderIndex>& kept) {
  std::vector<Reservation> reserved = shared_reservations(file);
  if (auto alone = reservation(file, Mode::shared)) reserved.push_back(*std::move(alone));
  std::erase_if(reserved, [&](const Reservation& one) {
    return std::binary_search(kept.begin(), kept.end(), one.index);
  });
  return reserved;
}

std::vector<HolderIndex> indexes_of(const LockFile& file, const std::string& id) {
  const auto is_at = [&](HolderIndex index) {
    const auto record = read_hold(file, index);
    return record && record->id == id;
  };
  if (is_at(k_exclusive_index)) return {k_exclusive_index};
  std::vector<HolderIndex> indexes = written_indexes(file);
  std::erase_if(indexes,
                [&](HolderIndex index) { return !is_written_with(file, index, id) || !is_at(index); });
  if (!indexes.empty()) return indexes;
  // On a full disk the record is not in the file, but in the byte locks of a process that keeps the hold.
  indexes = kept_indexes(file).value_or(indexes);
  std::erase_if(indexes, [&](HolderIndex index) { return !is_at(index); });
  return indexes;
}

std::optional<HolderIndex> index_of(const LockFile& file, const std::string& id) {
  const std::vector<HolderIndex> indexes = indexes_of(file, id);
  return indexes.empty() ? std::nullopt : std::optional(indexes.front());
}

Holder with_index(Holder holder, HolderIndex index) {
  if (index != k_exclusive_index) holder.fingerprint += "@" + std::to_string(index);
  return holder;
}

std::optional<HolderIndex> index_in_fingerprint(const Holder& holder) {
  const std::size_t at = holder.fingerprint.rfind('@');
  const auto index =
      at == std::string::npos ? std::nullopt : to_number<HolderIndex>(holder.fingerprint.substr(at + 1));
  return index >= 0 && index < LockFile::k_index_limit ? index : std::nullopt;
}

bool is_reclaiming(const LockFile& file, HolderIndex index) {
  const auto record = read_hold(file, index);
  if (!record || !record->reclaims) return false;
  const auto stop = read_stop(file, record->id, index);
  return !stop || !stop->removed;
}

std::optional<HoldRecord> some_record(const LockFile& file) {
  for (const HolderIndex index : {k_exclusive_index, HolderIndex{0}, HolderIndex{1}})
    if (auto record = read_hold(file, index)) return record;
  return std::nullopt;
}

}  // namespace klock
