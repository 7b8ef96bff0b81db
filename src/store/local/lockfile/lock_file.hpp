// SPDX-License-Identifier: MIT
// The file of one lock, and the byte locks on it that decide which processes hold the lock and which wait.
#pragma once

#include "store/local/directory/access.hpp"
#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/files/byte_locks.hpp"
#include "util/result.hpp"

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// A place in the queue. Numbers grow in order of arrival as long as anybody is in the queue.
using Ticket = std::int64_t;

// The holder index: the position of one of several holders. Even numbers are slot holders and odd numbers are
// readers. The exclusive holder has k_exclusive_index.
using HolderIndex = std::int64_t;
inline constexpr HolderIndex k_exclusive_index = -1;

// A number that distinguishes the runs that have joined one hold; see joiner_of().
using Joiner = std::int64_t;
inline constexpr int k_joiner_bits = 40;

// Only kernel locks on the file's bytes decide which processes hold and wait. These bytes are far beyond the
// content. The content describes the processes, and reserves the lock when there is no process (records.hpp).
// Damaged content can end a reservation, but cannot break exclusion or order among processes.
//
//   byte          lock       meaning
//   fence         exclusive  a reader or slot holder is computing its fence, which takes only a moment
//   cap n         shared     the process holds a slot of a lock with n slots
//   index n       exclusive  the process is the reader or slot holder with holder index n
//   flag n        exclusive  the exclusive holder waited with ticket n; it keeps this ticket flag and the
//                            ticket for as long as it holds the lock
//   hold          exclusive  the process is the exclusive holder
//                 shared     the process is a reader or slot holder
//   edit          exclusive  an administrator is removing the hold; nobody may become a holder meanwhile
//   ticket n      exclusive  the process waits for the ticket before its own, or for `hold` if it is first.
//                            A reader or slot holder unlocks its ticket when it gets the lock, so that the
//                            next waiter can follow
//   [edit, join)  shared     a process is about to unlink the file ("closing"); nobody may queue any more
//   join n,i      exclusive  run i has joined the hold at holder index n; the hold lasts while such runs do
//   texts         shared     records for which the disk has no room (enospc_fallback.hpp)
//
// A shared lock on a single ticket means nothing: the next waiter has just learned that the ticket is free. A
// file is unlinked only under hold + [edit, join), or under edit, so a process that gets a lock and then
// finds the file still linked has a lock that counts. A query for a shared lock in [hold, join) reports only
// exclusive locks, and so ignores all the shared kinds.
//
// Nothing blocks. All errors name the path. One thread at a time may use the object, but a ByteWatch's thread
// may lock bytes through fd() meanwhile.
class LockFile {
 public:
  enum class Open { create, existing, look };  // `look` opens an existing file read-only

  // Returns nullptr if there is no such file; with `create`, only if the directory is missing. A new file
  // gets `access` and the sticky bit regardless of the umask. The umask is process-wide, so with `create` no
  // other thread may create files meanwhile.
  static Result<std::shared_ptr<LockFile>> open(const std::string& path, Open how, const Access& access = {});
  LockFile(std::string path, Fd fd) : path_(std::move(path)), fd_(std::move(fd)) {}

  int fd() const { return fd_.get(); }
  const std::string& path() const { return path_; }

  struct Condition {
    bool linked;  // false: unlinked, so locks on it do not count
    off_t size;
  };
  // Errors: refused, if the file cannot be a lock file because it is not a regular file or is hard-linked.
  Result<Condition> condition();
  // Whether path() still leads to the open file.
  Result<bool> is_current();
  off_t size() const;
  // Makes fd() refer to the open file of `other`, with its byte locks. The number of fd() stays the same.
  Status become(const LockFile& other);

  // Each try_ function returns true if we now have the byte lock that it names.
  Result<bool> try_hold();
  Result<bool> try_share();  // locks `hold` shared
  Result<bool> try_lock_index(HolderIndex index);
  Result<bool> try_lock_slot_count(std::size_t slots);
  Result<bool> try_fence();
  Result<bool> try_join(HolderIndex index, Joiner joiner);
  Result<bool> try_flag_ticket(Ticket ticket);
  Result<bool> try_edit();
  Result<bool> try_lock_for_unlink();  // locks [edit, join) shared
  // Locks and returns the ticket after the last one in the queue. nullopt: another process is just taking a
  // ticket, or is about to unlink the file; try again.
  Result<std::optional<Ticket>> take_ticket();

  void drop_hold();  // unlocks `hold` and the holder's other bytes, but not its ticket
  void drop_fence();
  void unlock_index(HolderIndex index);
  void drop_ticket(Ticket ticket);
  void drop_all();  // unlocks all our bytes, even if another process has a copy of the descriptor

  // The queries from here to holder_ticket() do not see the byte locks of this LockFile itself. Errors: also
  // refused, if another program has locked the whole file with fcntl(2).
  Result<bool> is_held() const;
  Result<std::optional<ByteLock>> hold_kind() const;
  // The number of slots with which another process holds the lock, if that number differs from `slots`.
  Result<std::optional<std::size_t>> other_cap(std::size_t slots) const;
  // The locked holder indexes, ascending.
  Result<std::vector<HolderIndex>> indexes() const;
  // Whether a reader or slot holder has locked a holder index in [from, limit).
  Result<bool> has_holder_in(HolderIndex from, HolderIndex limit) const;
  // Like has_holder_in(), but runs that have joined a hold in that range count too. `from` may be
  // k_exclusive_index.
  Result<bool> is_kept(HolderIndex from, HolderIndex limit) const;
  Result<bool> is_joined() const;  // whether any hold is joined
  Result<bool> is_joined(HolderIndex index) const;
  Result<bool> is_joined(HolderIndex index, Joiner joiner) const;  // whether `joiner` has joined that hold
  // The holder indexes whose holds have joined runs, ascending; this may include k_exclusive_index.
  Result<std::vector<HolderIndex>> joined_indexes() const;
  // Whether `hold`, `edit` or a ticket is locked exclusively. Readers, slot holders, joined runs and
  // reservations do not count.
  Result<bool> is_held_or_contested() const;
  // Like is_held_or_contested(), but shared locks count too, such as those of readers and slot holders.
  // Joined runs and reservations still do not count.
  Result<bool> is_in_use() const;
  Result<bool> is_edited() const;
  Result<bool> is_closing() const;
  Result<bool> is_contested() const;  // whether `edit` or a ticket is locked
  Result<std::optional<Ticket>> first_ticket_from(Ticket from) const;
  Result<std::optional<Ticket>> last_ticket_before(Ticket limit) const;
  Result<std::vector<Ticket>> tickets_before(Ticket limit) const;  // ascending; the holder's ticket counts
  Result<std::optional<Ticket>> holder_ticket() const;

  // Changes the file's times, which wakes every process that watches the file with inotify. Best effort.
  void touch() const;
  // Sets the file's date beyond `until` if needed, so that cleaners of temporary files leave the file alone
  // until then. Another user's file only gets the present date. This may wake the processes that watch the
  // file.
  void keep_fresh(Instant until);

  // Removes the file. Precondition: is_current() is true, and either try_edit() or both try_hold() and
  // try_lock_for_unlink() have succeeded.
  Status unlink_now();

  // Reads the content up to the first NUL, or `limit` bytes. An error or an empty region gives "".
  std::string read(off_t offset, std::size_t limit) const;
  Status write(off_t offset, std::string_view text);              // writes `text` and a closing NUL
  std::string read_bytes(off_t offset, std::size_t limit) const;  // does not stop at a NUL
  // The first offset from `offset` on that is not in a hole; nullopt: there is none.
  std::optional<off_t> next_data(off_t offset) const;
  // Whether the file was another program's empty file before the first write(); see file_ownership.hpp.
  bool is_borrowed() const;

  static constexpr HolderIndex k_index_limit = HolderIndex{1} << 20;
  static constexpr Ticket k_ticket_limit = Ticket{1} << 39;
  static ByteRange hold_byte();
  static ByteRange ticket_byte(Ticket ticket);
  static ByteRange join_bytes();

 private:
  Result<bool> try_lock(ByteRange range, ByteLock kind);
  Result<std::optional<ForeignLock>> find(ByteRange range, ByteLock kind) const;
  Result<std::optional<Ticket>> any_ticket(Ticket from, Ticket limit) const;
  template <class Any>
  static Result<std::vector<std::int64_t>> all_of(std::int64_t limit, Any&& any);

  struct Identity {
    dev_t device;
    ino_t inode;
  };

  std::string path_;
  Fd fd_;
  std::optional<Identity> identity_;  // set by condition()
  bool ahead_refused_ = false;        // keep_fresh() could not set a future date last time
};

}  // namespace klock
