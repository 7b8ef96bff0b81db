// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_state.hpp"
#include "store/local/lockfile/lock_file.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// The content of a lock file: JSON texts in fixed regions, each ended by a NUL. It does not decide exclusion
// or order among processes, but a cooldown or a detached hold exists only as its record. Unreadable or
// malformed values count as unknown. All sizes are limited.
//
//   [0, 4096)      the exclusive holder, or the last one
//   [4096, 8128)   the last order to stop it
//   [8128, 8160)   the last fence of those who held it together with others
//   [8160, 8192)   that the file is borrowed
//   from 8192      waiters, 512 bytes each, at ticket % 1024
//   from 532480    those who hold it with others: for each seat 4096 bytes as at 0 and 4096 as at 4096

inline constexpr Duration k_longest_reservation = std::chrono::hours(24 * 366);  // longer: a damaged record

struct HoldRecord {
  std::string id;
  std::string proof;  // see proof_of()
  std::string name;
  std::string key;
  std::optional<std::string> prefix;  // under which it is listed, if --key was given
  ProcessInfo who;
  std::int64_t since_wall_ms = 0;
  std::int64_t acquired_ns = 0;  // BootClock
  std::uint64_t fence = 0;
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;
  // Until then the lock (or slot) stays taken without anybody's kernel lock: BootClock of the boot `boot_id`;
  // 0: it does not. It is a cooldown (--min-hold), or the hold itself if it is detached.
  std::int64_t reserved_until_ns = 0;
  bool detached = false;
  std::string boot_id;
  bool reclaims = false;  // see Claim::reclaim
  bool left = false;      // the holder has released; the hold goes on for the runs that joined it
};

struct WaitRecord {
  Ticket ticket = 0;
  ProcessInfo who;
  Mode mode = Mode::exclusive;
  std::int64_t since_ns = 0;    // BootClock
  bool overtaken = false;       // it did not take the free lock in time: others need not give it time again
  std::int64_t offered_ns = 0;  // BootClock: since when it could take the lock; 0: not noticed yet
  bool quick = true;            // it follows the timing of waiter_timeout.hpp; an older klock does not
  std::int64_t process = 0;     // the pid of the klock that waits, as `who` may be its shell; 0: unknown
};

struct StopRecord {
  std::string id;  // of the hold that is meant
  StopRequest request;
  bool removed = false;  // the file is taken away at the same time
};

Status write_hold(LockFile& file, const HoldRecord& record, HolderIndex index = k_exclusive_index);
// For when writing fails: pins the facts that others need to join, show and end the hold, as long as `file`
// holds it.
void pin_hold(LockFile& file, HoldRecord record, HolderIndex index);
// Pins the same record, if the holder at `seat` has pinned one.
void keep_pinned(LockFile& file, HolderIndex index);
Status clear_hold(LockFile& file, HolderIndex index = k_exclusive_index);
std::optional<HoldRecord> read_hold(const LockFile& file, HolderIndex index = k_exclusive_index);
// True even if the record has been truncated or cleared since.
bool was_hold_written(const LockFile& file, HolderIndex index);
// All seats that have or had a record are below this number.
HolderIndex holder_record_count(const LockFile& file);
// The seats that may have a record, ascending. A file's size alone adds none: holes are passed over.
std::vector<HolderIndex> written_indexes(const LockFile& file);
// Whether the record that was written at `seat` has this id. Much quicker than read_hold().
bool is_written_with(const LockFile& file, HolderIndex index, const std::string& id);

Status write_fence(LockFile& file, std::uint64_t fence);
std::uint64_t read_fence(const LockFile& file);  // 0: none

Status write_wait(LockFile& file, const WaitRecord& record);
std::optional<WaitRecord> read_wait(const LockFile& file, Ticket ticket);

// pinned: the disk is full, and the order stands only while `file` is open.
enum class Delivery { written, pinned };
Delivery put_stop(LockFile& file, const StopRecord& record, HolderIndex index = k_exclusive_index);
// nullopt also if it is meant for another hold than `id`.
std::optional<StopRecord> read_stop(const LockFile& file, const std::string& id,
                                    HolderIndex index = k_exclusive_index);

// Whether a hold that began at `since` in the boot with the id `boot` may be of this boot. Where that id or
// ours is not known, only a start in the future tells of an earlier boot.
bool may_be_this_boot(const std::string& boot, Instant since);

// The end of the record's reservation, if it is in the future. A hold that was asked to stop reserves
// nothing.
std::optional<Instant> reserved_until(const LockFile& file, const HoldRecord& record,
                                      HolderIndex index = k_exclusive_index);

// Until when a detached hold lasts; nullopt: it is over, or the hold is not detached.
std::optional<Instant> detached_until(const LockFile& file, const HoldRecord& record, HolderIndex index);

// Makes `record` reserve the lock until `until`.
void reserve(HoldRecord& record, Instant until);

// The holder as `record` describes it; without a record, a holder without details.
Holder to_holder(const std::optional<HoldRecord>& record);
// One whose reservation ends at `until`.
Holder to_holder(const HoldRecord& record, Instant until);

// Whether the record is for the lock with this file name, which shows that the file is klock's.
bool belongs_to(const HoldRecord& record, std::string_view file_name);

// A digest (SHA-256) to check a token against. It does not reveal the token, as others may be able to read
// the file.
std::string proof_of(const Token& token);

// The joiner number for this token. It is visible in /proc/locks and does not reveal the token either.
Joiner joiner_of(const Token& token);

}  // namespace klock
