// SPDX-License-Identifier: MIT
// Finds the holders of a lock, from kernel locks and from the records of holds without a process. Also gives
// a new holder its holder index and its fence.
#pragma once

#include "store/local/lockfile/fence_clock.hpp"
#include "store/local/lockfile/lock_file.hpp"
#include "store/local/lockfile/records.hpp"
#include "util/clock.hpp"
#include "util/result.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace klock {

struct Reservation {
  HolderIndex index = k_exclusive_index;
  HoldRecord record;
  Instant until{};
};

std::vector<Reservation> shared_reservations(const LockFile& file);

// Of the reservations that block a claim of `mode`, the one that ends last. A claim that is not exclusive is
// blocked only by an exclusive reservation; take_index() deals with reserved slots.
std::optional<Reservation> reservation(const LockFile& file, Mode mode);

// Whether any reservation, except the one at the holder index `except`, blocks a claim of `mode`. Quicker
// than reservation(), as it stops at the first match.
bool is_reserved_against(const LockFile& file, Mode mode, std::optional<HolderIndex> except = {});

// Locks a free holder index for a reader or a slot holder. Precondition: try_share() has succeeded. nullopt:
// all slots are taken. Errors: config, if the lock is held with a different number of slots.
Result<std::optional<HolderIndex>> take_index(LockFile& file, Mode mode, std::size_t slots);
Result<bool> has_free_slot(const LockFile& file, std::size_t slots);

// The slot that a slot holder with this holder index has.
std::size_t slot_at(HolderIndex index);

// The order in which a claim tries the slots: the first 16 in order, and then the rest from a random one on,
// so that each new holder does not have to pass all the holders before it.
class SlotOrder {
 public:
  explicit SlotOrder(std::size_t slots) : slots_(slots) {}
  // The slot for try number `count`, from 0 to the number of slots - 1.
  std::size_t at(std::size_t count);

 private:
  const std::size_t slots_;
  std::optional<std::size_t> offset_;
};

// The fence for a new hold. It is above all earlier fences unless `restarted` is set. next_fence() requires
// that we have locked `hold`, shared or exclusively.
struct NextFence {
  std::uint64_t value;
  bool restarted;  // see Lease::fence_restarted
};
Result<NextFence> next_fence(LockFile& file, Mode mode, std::uint64_t last, const FenceClock& clock);

// Runs that have joined a hold keep it after the holder has left; the holder's token is then invalid. The
// holder is present as long as it has its byte locked. But others may briefly lock a freed byte to see
// whether they can have the lock, so the record also says that the holder has left (HoldRecord::left).
//
// The holder (end_hold):  1. checks for joined runs  2. writes `left` if there are any  3. unlocks its byte
// A run (join):           a. finds the hold  b. locks its own byte  c. finds the hold again
//
// If b comes before 1, the holder sees the run and does step 2. If b comes after 1 and c before 3, the run
// has joined unseen; the next process to take the holder's byte finds the run, does step 2 and unlocks the
// byte again, as it would for a killed holder. If c comes after 2 or 3, the run is refused. A holder that
// found no runs in step 1 may have called try_lock_for_unlink() in order to remove the file; step c detects
// that. A holder that dies between 2 and 3, or leaves a guard behind, has the lock until the last copy of its
// descriptor is closed. A detached hold ends with its record, so its release always does step 2, and does it
// first.

// find_hold() finds the hold with this token, with or without a process, unless its holder has left it.
struct FoundHold {
  HolderIndex index = k_exclusive_index;
  HoldRecord record;
  std::optional<Instant> until;  // the end of a detached hold; nullopt: a process keeps the hold
};
Result<std::optional<FoundHold>> find_hold(const LockFile& file, const Token& token);

// The hold that a run with this token has joined, also if its holder has left.
Result<std::optional<FoundHold>> find_joined(const LockFile& file, const Token& joiner);

// If runs have joined the hold at `index`, records that its holder has left and returns true. Precondition:
// we have locked the holder's byte, which is `hold` or the byte of `index`.
Result<bool> record_left(LockFile& file, HolderIndex index);

// The holder indexes, ascending, whose holds are kept by processes: by their holders or by joined runs.
// k_exclusive_index is included only if runs have joined the exclusive hold.
Result<std::vector<HolderIndex>> kept_indexes(const LockFile& file);

// The reservations whose holder index is not in `kept`, which is the result of kept_indexes(). A reservation
// at k_exclusive_index is included.
std::vector<Reservation> unkept_reservations(const LockFile& file, const std::vector<HolderIndex>& kept);

// The holder indexes that have a record with this hold id, even if the hold has ended. There may be several,
// as a token that takes the lock again may get another index. If k_exclusive_index has such a record, only
// that index is returned.
std::vector<HolderIndex> indexes_of(const LockFile& file, const std::string& id);
std::optional<HolderIndex> index_of(const LockFile& file, const std::string& id);

// These two functions put the holder index into Holder::fingerprint and read it back, so that evicting each
// of many readers needs no search.
Holder with_index(Holder holder, HolderIndex index);
std::optional<HolderIndex> index_in_fingerprint(const Holder& holder);

// Whether the holder at `index` will take its hold back if the file is removed: it has Claim::reclaim, and no
// administrator has removed its hold.
bool is_reclaiming(const LockFile& file, HolderIndex index);
// How long others wait for a reclaiming holder to take the new file. That holder may check its file only once
// a second, or be frozen.
inline constexpr Duration k_reclaim_time = std::chrono::seconds(2);

// Returns the first hold record at k_exclusive_index, 0 or 1. It tells which lock the file belongs to.
std::optional<HoldRecord> some_record(const LockFile& file);

}  // namespace klock
