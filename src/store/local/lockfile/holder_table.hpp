// SPDX-License-Identifier: MIT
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

// Finds the holders of a lock: from kernel locks, and from records where there is no process.

struct Reservation {
  HolderIndex index = k_exclusive_index;
  HoldRecord record;
  Instant until{};
};

std::vector<Reservation> shared_reservations(const LockFile& file);

// The longest reservation that blocks a claim of `mode` although no process holds the lock. Reserved slots do
// not count here: see take_index().
std::optional<Reservation> reservation(const LockFile& file, Mode mode);

// Whether there is such a reservation, other than at `except`. It does not read the records of all readers.
bool is_reserved_against(const LockFile& file, Mode mode, std::optional<HolderIndex> except = {});

// A seat for one of several holders, locked. Precondition: try_share() said yes. nullopt: all slots are
// taken. Errors: config, if it is held with a different number of slots.
Result<std::optional<HolderIndex>> take_index(LockFile& file, Mode mode, std::size_t slots);
tl::unexpected<Error> other_slots(std::size_t theirs, std::size_t ours);
Result<bool> has_free_slot(const LockFile& file, std::size_t slots);

// A fence above all that were given before. Precondition: `hold` is ours, shared or not.
struct NextFence {
  std::uint64_t value;
  bool restarted;  // see Lease
};
Result<NextFence> next_fence(LockFile& file, Mode mode, std::uint64_t last, const FenceClock& clock);

// Runs that have joined a hold keep it after the holder has left; the holder's token is then invalid. The
// holder is present as long as it has its byte locked. But others may briefly lock a freed byte to see
// whether they can have the lock, so the record also says that the holder has left (HoldRecord::left).
//
// The holder (end_hold):  1. looks for runs that have joined  2. writes `left` if there are  3. lets go
// A run (join):           a. finds the hold  b. locks its own byte  c. finds the hold again
//
// b before 1: the holder sees the run and does 2. b after 1, c before 3: the run has joined unseen; the next
// process to take the byte finds it, steps back and does 2, as it would for a killed holder. c after 2 or 3:
// the run is refused. If the holder found no runs at 1, it may have closed the file in order to remove it; c
// detects that. A holder that dies between 2 and 3, or leaves a guard behind, has the lock until the last
// copy of its descriptor is closed. A detached hold ends with its record, so it always does 2, and does it
// first.

// The hold with this token, with or without a process, unless its holder has left it.
struct FoundHold {
  HolderIndex index = k_exclusive_index;
  HoldRecord record;
  std::optional<Instant> until;  // detached: until then; nullopt: as long as its process keeps it
};
Result<std::optional<FoundHold>> find_hold(const LockFile& file, const Token& token);

// The hold that a run with this token has joined, also if its holder has left.
Result<std::optional<FoundHold>> find_joined(const LockFile& file, const Token& joiner);

// Notes that the holder has left, if runs have joined the hold at `seat`. False: there are none.
// Precondition: we have the holder's byte: `hold`, or the seat's.
Result<bool> note_left(LockFile& file, HolderIndex index);

// Seats whose holds are kept by processes: by their holders, or by runs that have joined them. Ascending;
// k_exclusive_index only if just joined runs keep it.
Result<std::vector<HolderIndex>> kept_indexes(const LockFile& file);

// The reservations that no process keeps, including k_exclusive_index. `kept`: from kept_indexes().
std::vector<Reservation> unkept_reservations(const LockFile& file, const std::vector<HolderIndex>& kept);

// Where the record of the hold with this id is, whether or not that has ended. A token that has taken the
// lock again may have left a record at another seat as well.
std::vector<HolderIndex> indexes_of(const LockFile& file, const std::string& id);
std::optional<HolderIndex> index_of(const LockFile& file, const std::string& id);

// Holder::fingerprint notes the seat, so that ending each of many readers takes no search.
Holder with_index(Holder holder, HolderIndex index);
std::optional<HolderIndex> index_in_fingerprint(const Holder& holder);

// Whether the holder at `index` takes its hold back if the file is removed (Claim::reclaim).
bool is_reclaiming(const LockFile& file, HolderIndex index);
// How long others wait for such a holder to come back. It may check only once a second, or be frozen.
inline constexpr Duration k_reclaim_time = std::chrono::seconds(2);

// The record that tells whose lock this file is.
std::optional<HoldRecord> some_record(const LockFile& file);

}  // namespace klock
