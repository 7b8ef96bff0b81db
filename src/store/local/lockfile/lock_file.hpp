// SPDX-License-Identifier: MIT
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

// The position of one of several holders. Even numbers are slots, odd ones readers; k_exclusive_index: the
// exclusive holder.
using HolderIndex = std::int64_t;
inline constexpr HolderIndex k_exclusive_index = -1;

// Tells the runs that join a hold apart, see joiner_of().
using Joiner = std::int64_t;
inline constexpr int k_joiner_bits = 40;

// The file of one lock. Only kernel locks on its bytes decide which processes hold and wait. These bytes are
// far beyond the content. The content describes the processes, and reserves the lock when there is no process
// (records.hpp). Damaged content can end a reservation, but cannot break exclusion or order among processes.
//
//   fence     exclusive: one of several holders counts its fence (a moment)
//   cap n     shared: holds one of n slots
//   seat n    exclusive: one of several holders
//   mark n    exclusive: the exclusive holder came through ticket n (and keeps both as long as it holds)
//   hold      exclusive: the holder; shared: each of several
//   edit      exclusive: someone removes the holder's file; nobody may become the holder meanwhile
//   ticket n  exclusive: a waiter; it waits for the ticket before its own, the first one for `hold`. One of
//             several gives its ticket up when it gets in, so that the next one comes along
//   [edit, join) shared: someone who holds is about to unlink the file; nobody may queue up any more
//   join n,i  exclusive: run i has joined the hold at seat n; it stays for all who have
//   pins      shared: records for which the disk has no room (enospc_fallback.hpp)
//
// A shared lock on one ticket is a successor that just learned that the ticket is free: it means nothing.
// A file is unlinked only under hold + [edit, join), so whoever gets a lock and then finds the file still
// linked has a lock that counts. Looking for exclusive locks only (a request for a shared one) in
// [hold, join) sees none of the shared kinds.
//
// Nothing blocks. All errors name the path. One thread at a time, except for the locks of a ByteWatch.
class LockFile {
 public:
  enum class Open { create, existing, look };  // look: read only

  // nullptr: there is no such file (never with `create`, unless the directory is missing too). A new file
  // gets `access` and the sticky bit regardless of the umask. The umask is process-wide, so with `create` no
  // other thread may make files meanwhile.
  static Result<std::shared_ptr<LockFile>> open(const std::string& path, Open how, const Access& access = {});
  LockFile(std::string path, Fd fd) : path_(std::move(path)), fd_(std::move(fd)) {}

  int fd() const { return fd_.get(); }
  const std::string& path() const { return path_; }

  struct Condition {
    bool linked;  // false: unlinked, so locks on it do not count
    off_t size;
  };
  // Errors: refused if it cannot be our lock file (not a regular file, or hard-linked).
  Result<Condition> condition();
  // The path still leads here.
  Result<bool> is_current();
  off_t size() const;
  // Takes over the file of `other` and its locks. fd() keeps its number.
  Status become(const LockFile& other);

  // Each returns true if we now have that lock.
  Result<bool> try_hold();
  Result<bool> try_share();  // `hold`, with others
  Result<bool> try_lock_index(HolderIndex index);
  Result<bool> try_cap(std::size_t slots);
  Result<bool> try_fence();
  Result<bool> try_join(HolderIndex index, Joiner joiner);
  Result<bool> try_flag_ticket(Ticket ticket);
  Result<bool> try_edit();
  Result<bool> try_close();
  // nullopt: another process is just taking a ticket, or is about to unlink the file; try again.
  Result<std::optional<Ticket>> take_ticket();

  void drop_hold();  // all locks of a holder except the ticket
  void drop_fence();
  void unlock_index(HolderIndex index);
  void drop_ticket(Ticket ticket);
  void drop_all();  // everything of ours, also where a copy of the descriptor is open elsewhere

  // These query the locks of other processes. Errors: refused too, if another program has locked the whole
  // file with fcntl(2).
  Result<bool> is_held() const;
  Result<std::optional<ByteLock>> hold_kind() const;
  Result<std::optional<std::size_t>> other_cap(std::size_t slots) const;  // held with another number of slots
  Result<std::vector<HolderIndex>> indexes() const;                       // ascending
  Result<bool> has_holder_in(HolderIndex from,
                             HolderIndex limit) const;  // whether a holder has a seat in [from, limit)
  Result<bool> is_kept(HolderIndex from, HolderIndex limit)
      const;                       // likewise, or a run has joined there; from k_exclusive_index on
  Result<bool> is_joined() const;  // whether any hold is joined
  Result<bool> is_joined(HolderIndex index) const;
  Result<bool> is_joined(HolderIndex index, Joiner joiner) const;  // by this joiner
  Result<std::vector<HolderIndex>> joined_indexes() const;         // ascending, k_exclusive_index too
  Result<bool> is_engaged() const;                                 // held, edited, or waited for
  Result<bool> is_in_use() const;                                  // likewise, or shared
  Result<bool> is_edited() const;
  Result<bool> is_closing() const;
  Result<bool> is_contested() const;  // edited or waited for
  Result<std::optional<Ticket>> last_ticket_before(Ticket limit) const;
  Result<std::vector<Ticket>> tickets_before(Ticket limit) const;  // ascending, the holder's included
  Result<std::optional<Ticket>> holder_ticket() const;

  // Wakes everybody who looks at the file. Best effort.
  void touch() const;
  // Sets the file's date ahead, so that cleaners do not consider it unused before `until`. May also wake its
  // watchers.
  void keep_fresh(Instant until);

  // Unlinks the file. Precondition: try_hold() and try_close(), or try_edit(), said yes and it is current.
  Status unlink_now();

  // Content. Reading stops at the first NUL or at `limit`; an error or an empty region gives "".
  std::string read(off_t offset, std::size_t limit) const;
  Status write(off_t offset, std::string_view text);              // and a NUL behind it
  std::string read_bytes(off_t offset, std::size_t limit) const;  // NULs too
  // The first offset from `offset` on that is not in a hole; nullopt: there is none.
  std::optional<off_t> next_data(off_t offset) const;
  // It was somebody else's empty file before the first write(): see file_ownership.hpp.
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
  std::optional<Identity> identity_;  // known once looked at
  bool ahead_refused_ = false;        // we may not date it ahead
};

}  // namespace klock
