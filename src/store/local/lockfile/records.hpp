// SPDX-License-Identifier: MIT
// The content of a lock file: the records that describe its holders, waiters and stop requests.
#pragma once

#include "lease/lock_state.hpp"
#include "store/local/lockfile/lock_file.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Records are JSON texts in fixed regions, each ended by a NUL. They do not decide exclusion or order among
// processes, but a cooldown or a detached hold exists only as its record. Unreadable or malformed values
// count as unknown. All sizes are limited.
//
//   [0, 4096)      the record of the current or last exclusive holder
//   [4096, 8128)   the last stop request to that holder
//   [8128, 8160)   the last fence that a reader or slot holder got
//   [8160, 8192)   a text that says that the file is borrowed (file_ownership.hpp)
//   from 8192      the waiters' records, 512 bytes each, at ticket % 1024
//   from 532480    for each holder index, 4096 bytes for the holder's record and 4096 for its stop request

// A reservation that ends further in the future than this counts as damaged, and is ignored.
inline constexpr Duration k_longest_reservation = std::chrono::hours(24 * 366);

struct HoldRecord {
  std::string id;
  std::string proof;  // see proof_of()
  std::string name;
  std::string key;
  std::optional<std::string> prefix;  // the prefix under which the lock is listed; set only with --key
  ProcessInfo who;
  std::int64_t since_wall_ms = 0;
  std::int64_t acquired_ns = 0;  // when the hold began, on BootClock
  std::uint64_t fence = 0;
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;
  // Until this time the lock (or slot) stays taken without any kernel lock, for a cooldown (--min-hold) or a
  // detached hold. It is a BootClock time of the boot `boot_id`. 0 means no reservation.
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
  std::int64_t since_ns = 0;  // when the waiter joined the queue, on BootClock
  // The waiter did not take the free lock within its timeout, so others need not wait for it again.
  bool overtaken = false;
  // The BootClock time at which the free lock was offered to the waiter; 0 if there is no open offer.
  std::int64_t offered_ns = 0;
  // The pid of the waiting klock process, as `who` may describe its shell.
  std::int64_t process = 0;
};

struct StopRecord {
  std::string id;  // the id of the hold that is to stop
  StopRequest request;
  bool removed = false;  // the hold is also being removed, so its holder has lost the lock
};

Status write_hold(LockFile& file, const HoldRecord& record, HolderIndex index = k_exclusive_index);
// The fallback when write_hold() fails. Keeps the facts that others need to join, show and end the hold in
// byte locks (enospc_fallback.hpp), for as long as `file` holds the lock.
void put_hold_in_locks(LockFile& file, HoldRecord record, HolderIndex index);
// If the record at `index` is kept in byte locks, takes the same byte locks, so that the record stays
// readable after its holder has gone.
void share_hold_in_locks(LockFile& file, HolderIndex index);
Status clear_hold(LockFile& file, HolderIndex index = k_exclusive_index);
std::optional<HoldRecord> read_hold(const LockFile& file, HolderIndex index = k_exclusive_index);
// Whether the file has the beginning of a hold record at `index`. That is also so if the record was written
// only in part, or if clear_hold() has cleared it.
bool was_hold_written(const LockFile& file, HolderIndex index);
// All holder indexes that have or had a record are below this number.
HolderIndex holder_record_count(const LockFile& file);
// The holder indexes that may have a record, ascending and without k_exclusive_index. Holes in the file are
// skipped, so a huge sparse file does not make the list long. Returns only the first `most` of them.
std::vector<HolderIndex> written_indexes(const LockFile& file, std::size_t most = SIZE_MAX);
// Whether the record at `index` in the file has this id. Much quicker than read_hold(), but does not see a
// record that is kept in byte locks.
bool is_written_with(const LockFile& file, HolderIndex index, const std::string& id);

Status write_fence(LockFile& file, std::uint64_t fence);
std::uint64_t read_fence(const LockFile& file);  // 0: no fence is stored

Status write_wait(LockFile& file, const WaitRecord& record);
std::optional<WaitRecord> read_wait(const LockFile& file, Ticket ticket);

// Where put_stop() has put the stop request. `in_byte_locks`: the write failed, as on a full disk, so the
// request is kept in byte locks, and only while `file` is open.
enum class Delivery { written, in_byte_locks };
Delivery put_stop(LockFile& file, const StopRecord& record, HolderIndex index = k_exclusive_index);
// Returns nullopt if there is no stop request at `index` for the hold with this id.
std::optional<StopRecord> read_stop(const LockFile& file, const std::string& id,
                                    HolderIndex index = k_exclusive_index);

// Whether a hold may belong to the current boot. It began at `since` and at `since_wall_ms` (0: unknown),
// under the boot id `boot`. Another id proves no reboot, because LXC and systemd-nspawn give each container
// its own. Such a hold counts if both clocks put its start within this boot. If either id is unknown, the
// boot clock alone decides.
bool may_be_this_boot(const std::string& boot, Instant since, std::int64_t since_wall_ms);

// When the record's reservation ends. nullopt: there is none, it has ended, it is from another boot or
// implausibly long, or there is a stop request for the hold.
std::optional<Instant> reserved_until(const LockFile& file, const HoldRecord& record,
                                      HolderIndex index = k_exclusive_index);

// Until when a detached hold lasts; nullopt: it is over, or the hold is not detached.
std::optional<Instant> detached_until(const LockFile& file, const HoldRecord& record, HolderIndex index);

// Sets the fields of `record` that reserve the lock until `until`. The caller must still write the record.
void reserve(HoldRecord& record, Instant until);

// The holder as `record` describes it; without a record, a holder without details.
Holder to_holder(const std::optional<HoldRecord>& record);
// The holder as `record` describes it, with Holder::expires_in set to the time left until `until`.
Holder to_holder(const HoldRecord& record, Instant until);

// Whether the record is for the lock with this file name, which shows that the file is klock's.
bool belongs_to(const HoldRecord& record, std::string_view file_name);

// A digest (SHA-256) to check a token against. It does not reveal the token, as others may be able to read
// the file.
std::string proof_of(const Token& token);

// The joiner number for this token. It is visible in /proc/locks and does not reveal the token either.
Joiner joiner_of(const Token& token);

}  // namespace klock
