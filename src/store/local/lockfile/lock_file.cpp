// SPDX-License-Identifier: MIT
#include "store/local/lockfile/lock_file.hpp"

#include "store/local/directory/lock_directory.hpp"
#include "store/local/lockfile/enospc_fallback.hpp"
#include "util/files/umask.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

namespace klock {
namespace {

constexpr off_t k_fence = off_t{1} << 37;
constexpr off_t k_caps = k_fence + 1;
constexpr off_t k_cap_limit = off_t{1} << 20;
constexpr off_t k_indexes = off_t{1} << 38;
constexpr off_t k_ticket_flags = off_t{1} << 39;
constexpr off_t k_hold = off_t{1} << 40;
constexpr off_t k_edit = k_hold + (off_t{1} << 20);
constexpr off_t k_tickets = k_edit + 1;
constexpr off_t k_joins = off_t{1} << 61;
constexpr off_t k_joins_per_index = off_t{1} << k_joiner_bits;
static_assert(k_tickets + LockFile::k_ticket_limit < k_joins);

// The `join` bytes of all holder indexes, starting with k_exclusive_index.
constexpr ByteRange k_all_joins{k_joins, (LockFile::k_index_limit + 1) * k_joins_per_index};
constexpr ByteRange k_fence_byte{k_fence, 1};
constexpr ByteRange k_of_holder{k_fence, k_edit - k_fence};
constexpr ByteRange k_hold_byte{k_hold, 1};
constexpr ByteRange k_edit_byte{k_edit, 1};
constexpr ByteRange k_all_ticket_flags{k_ticket_flags, k_hold - k_ticket_flags};
constexpr ByteRange k_from_hold{k_hold, k_joins - k_hold};
constexpr ByteRange k_from_edit{k_edit, k_joins - k_edit};
constexpr ByteRange k_everything{0, 0};

ByteRange joins_of(HolderIndex index) {
  return {k_joins + (index - k_exclusive_index) * k_joins_per_index, k_joins_per_index};
}

ByteRange tickets_from(Ticket ticket) {
  return {k_tickets + ticket, k_joins - k_tickets - ticket};
}

bool is_made_by_root(const Fd& file) {
  struct stat info {};
  return file && fstat(file.get(), &info) == 0 && S_ISREG(info.st_mode) && (info.st_mode & S_ISVTX) != 0 &&
         info.st_uid == 0 && info.st_nlink == 1 && info.st_size == 0;
}

}  // namespace

Result<std::shared_ptr<LockFile>> LockFile::open(const std::string& path, Open how, const Access& access) {
  // O_NONBLOCK keeps open(2) from hanging if the path is a FIFO.
  const int flags = O_CLOEXEC | O_NOFOLLOW | O_NOCTTY | O_NONBLOCK | (how == Open::look ? O_RDONLY : O_RDWR);
  const auto open_it = [&] {
    return ::open(path.c_str(), how == Open::create ? flags | O_CREAT : flags, access.mode | S_ISVTX);
  };
  Fd fd(how == Open::create ? without_umask(open_it) : open_it());
  // In a sticky directory open(2) with O_CREAT refuses another user's file (fs.protected_regular).
  if (!fd && errno == EACCES && how == Open::create) {
    fd.reset(::open(path.c_str(), flags));
    if (!fd && errno == ENOENT) errno = EACCES;
  }
  if (access.owner && is_made_by_root(fd)) access.hand_over(fd.get());
  if (fd) return std::make_shared<LockFile>(path, std::move(fd));
  if (errno == ENOENT) return nullptr;
  return path_failure("cannot open", path, errno);
}

Result<LockFile::Condition> LockFile::condition() {
  struct stat info {};
  if (fstat(fd(), &info) != 0) return path_failure("cannot look at", path_, errno);
  if (!S_ISREG(info.st_mode)) return failure(ErrorKind::refused, path_ + " is not a regular file");
  // A hard link may lead to an unrelated file, which our records would damage.
  if (info.st_nlink > 1) return failure(ErrorKind::refused, path_ + " has a second name (hard link)");
  identity_ = Identity{info.st_dev, info.st_ino};
  return Condition{info.st_nlink != 0, info.st_size};
}

Result<bool> LockFile::is_current() {
  if (!identity_) KLOCK_CHECK(condition());
  struct stat there {};
  if (lstat(path_.c_str(), &there) != 0) {
    if (errno == ENOENT || errno == ENOTDIR) return false;
    return path_failure("cannot look at", path_, errno);
  }
  // The inode cannot have been given to another file while we have it open.
  return there.st_ino == identity_->inode && there.st_dev == identity_->device;
}

Status LockFile::become(const LockFile& other) {
  if (dup3(other.fd(), fd(), O_CLOEXEC) < 0) return path_failure("cannot keep", path_, errno);
  identity_ = other.identity_;
  return {};
}

off_t LockFile::size() const {
  struct stat info {};
  return fstat(fd(), &info) == 0 ? info.st_size : 0;
}

Result<bool> LockFile::try_lock(ByteRange range, ByteLock kind) {
  const int code = try_lock_bytes(fd(), range, kind);
  if (code != 0 && code != EAGAIN) return lock_failure(path_, code);
  return code == 0;
}

Result<std::optional<ForeignLock>> LockFile::find(ByteRange range, ByteLock kind) const {
  std::optional<ForeignLock> found;
  if (const int code = find_lock(fd(), range, kind, found); code != 0) return lock_failure(path_, code);
  if (found && found->range.start < k_fence)
    return failure(ErrorKind::refused, "another program has locked " + path_,
                   "choose another name or directory");
  return found;
}

Result<bool> LockFile::try_hold() {
  return try_lock(k_hold_byte, ByteLock::exclusive);
}
Result<bool> LockFile::try_share() {
  return try_lock(k_hold_byte, ByteLock::shared);
}
Result<bool> LockFile::try_lock_index(HolderIndex index) {
  return try_lock({k_indexes + index, 1}, ByteLock::exclusive);
}
Result<bool> LockFile::try_lock_slot_count(std::size_t slots) {
  return try_lock({k_caps + static_cast<off_t>(slots), 1}, ByteLock::shared);
}
Result<bool> LockFile::try_fence() {
  return try_lock(k_fence_byte, ByteLock::exclusive);
}
Result<bool> LockFile::try_join(HolderIndex index, Joiner joiner) {
  return try_lock({joins_of(index).start + joiner, 1}, ByteLock::exclusive);
}
Result<bool> LockFile::try_edit() {
  return try_lock(k_edit_byte, ByteLock::exclusive);
}
Result<bool> LockFile::try_lock_for_unlink() {
  return try_lock(k_from_edit, ByteLock::shared);
}
Result<bool> LockFile::try_flag_ticket(Ticket ticket) {
  return try_lock({k_ticket_flags + ticket, 1}, ByteLock::exclusive);
}

void LockFile::drop_hold() {
  drop_texts_in_locks(fd());
  unlock_bytes(fd(), k_of_holder);
}
void LockFile::drop_fence() {
  unlock_bytes(fd(), k_fence_byte);
}
void LockFile::unlock_index(HolderIndex index) {
  unlock_bytes(fd(), {k_indexes + index, 1});
}
void LockFile::drop_ticket(Ticket ticket) {
  unlock_bytes(fd(), ticket_byte(ticket));
}
void LockFile::drop_all() {
  unlock_bytes(fd(), k_everything);
}

Result<bool> LockFile::is_held() const {
  KLOCK_TRY(kind, hold_kind());
  return kind.has_value();
}

Result<std::optional<ByteLock>> LockFile::hold_kind() const {
  KLOCK_TRY(found, find(k_hold_byte, ByteLock::exclusive));
  if (!found) return std::nullopt;
  return found->kind;
}

Result<std::optional<std::size_t>> LockFile::other_cap(std::size_t slots) const {
  const off_t mine = k_caps + static_cast<off_t>(slots);
  KLOCK_TRY(below, find({k_caps, mine - k_caps}, ByteLock::exclusive));
  if (below) return static_cast<std::size_t>(below->range.start - k_caps);
  KLOCK_TRY(above, find({mine + 1, k_caps + k_cap_limit - mine - 1}, ByteLock::exclusive));
  if (above) return static_cast<std::size_t>(above->range.start - k_caps);
  return std::nullopt;
}

Result<bool> LockFile::has_holder_in(HolderIndex from, HolderIndex limit) const {
  from = std::max<HolderIndex>(from, 0);
  if (from >= limit) return false;
  KLOCK_TRY(found, find({k_indexes + from, limit - from}, ByteLock::shared));
  return found.has_value();
}

Result<bool> LockFile::is_kept(HolderIndex from, HolderIndex limit) const {
  KLOCK_TRY(locked, has_holder_in(from, limit));
  if (locked || from >= limit) return locked;
  KLOCK_TRY(found, find({joins_of(from).start, (limit - from) * k_joins_per_index}, ByteLock::shared));
  return found.has_value();
}

Result<bool> LockFile::is_joined() const {
  KLOCK_TRY(found, find(k_all_joins, ByteLock::shared));
  return found.has_value();
}

Result<bool> LockFile::is_joined(HolderIndex index) const {
  KLOCK_TRY(found, find(joins_of(index), ByteLock::shared));
  return found.has_value();
}

Result<bool> LockFile::is_joined(HolderIndex index, Joiner joiner) const {
  KLOCK_TRY(found, find({joins_of(index).start + joiner, 1}, ByteLock::shared));
  return found.has_value();
}

Result<std::vector<HolderIndex>> LockFile::joined_indexes() const {
  auto numbers = all_of(
      k_index_limit + 1, [this](HolderIndex from, HolderIndex limit) -> Result<std::optional<HolderIndex>> {
        if (from >= limit) return std::nullopt;
        KLOCK_TRY(found, find({k_joins + from * k_joins_per_index, (limit - from) * k_joins_per_index},
                              ByteLock::shared));
        if (!found) return std::nullopt;
        return (found->range.start - k_joins) / k_joins_per_index;
      });
  if (numbers)
    for (HolderIndex& number : *numbers) number += k_exclusive_index;
  return numbers;
}

ByteRange LockFile::join_bytes() {
  return k_all_joins;
}

Result<bool> LockFile::is_held_or_contested() const {
  KLOCK_TRY(found, find(k_from_hold, ByteLock::shared));
  return found.has_value();
}

Result<bool> LockFile::is_in_use() const {
  KLOCK_TRY(found, find(k_from_hold, ByteLock::exclusive));
  return found.has_value();
}

Result<bool> LockFile::is_edited() const {
  KLOCK_TRY(found, find(k_edit_byte, ByteLock::shared));
  return found.has_value();
}

Result<bool> LockFile::is_closing() const {
  KLOCK_TRY(found, find(k_edit_byte, ByteLock::exclusive));
  return found && found->kind == ByteLock::shared;
}

Result<bool> LockFile::is_contested() const {
  KLOCK_TRY(found, find(k_from_edit, ByteLock::shared));
  return found.has_value();
}

Result<std::optional<Ticket>> LockFile::holder_ticket() const {
  KLOCK_TRY(found, find(k_all_ticket_flags, ByteLock::shared));
  if (!found) return std::nullopt;
  return found->range.start - k_ticket_flags;
}

ByteRange LockFile::hold_byte() {
  return k_hold_byte;
}
ByteRange LockFile::ticket_byte(Ticket ticket) {
  return {k_tickets + ticket, 1};
}

// Returns one of the locked tickets in [from, limit). It need not be the lowest, as the kernel reports
// whichever lock it comes across first.
Result<std::optional<Ticket>> LockFile::any_ticket(Ticket from, Ticket limit) const {
  if (from >= limit) return std::nullopt;
  KLOCK_TRY(found, find({k_tickets + from, limit - from}, ByteLock::shared));
  if (!found) return std::nullopt;
  const Ticket ticket = found->range.start - k_tickets;
  // A lock that starts below `from` belongs to a process in take_ticket(), so no higher ticket is locked.
  if (ticket < from) return std::nullopt;
  return ticket;
}

Result<std::optional<Ticket>> LockFile::first_ticket_from(Ticket from) const {
  for (std::optional<Ticket> first;;) {
    KLOCK_TRY(lower, any_ticket(from, first.value_or(k_ticket_limit)));
    if (!lower) return first;
    first = lower;
  }
}

// Searches upwards with growing steps, as tickets lie close together: a few queries even for a long queue.
Result<std::optional<Ticket>> LockFile::last_ticket_before(Ticket limit) const {
  std::optional<Ticket> last;
  Ticket from = 0;
  for (;;) {
    KLOCK_TRY(found, any_ticket(from, limit));
    if (!found) return last;
    last = found;
    from = *found + 1;
    for (Ticket step = 1; from + step < limit; step *= 2) {
      KLOCK_TRY(above, any_ticket(from + step, limit));
      if (!above) {
        limit = from + step;
        break;
      }
      last = above;
      from = *above + 1;
    }
  }
}

// Returns all numbers in [0, limit) that `any` can find, ascending. `any(from, limit)` returns an arbitrary
// one of the numbers in its range.
template <class Any>
Result<std::vector<std::int64_t>> LockFile::all_of(std::int64_t limit, Any&& any) {
  struct Gap {
    std::int64_t from;
    std::int64_t limit;
  };
  std::vector<std::int64_t> numbers;
  std::vector<Gap> gaps{{0, limit}};
  while (!gaps.empty()) {
    const Gap gap = gaps.back();
    gaps.pop_back();
    KLOCK_TRY(found, any(gap.from, gap.limit));
    if (!found) continue;
    numbers.push_back(*found);
    gaps.push_back({gap.from, *found});
    gaps.push_back({*found + 1, gap.limit});
  }
  std::sort(numbers.begin(), numbers.end());
  return numbers;
}

Result<std::vector<Ticket>> LockFile::tickets_before(Ticket limit) const {
  return all_of(limit, [this](Ticket from, Ticket to) { return any_ticket(from, to); });
}

Result<std::vector<HolderIndex>> LockFile::indexes() const {
  return all_of(k_index_limit,
                [this](HolderIndex from, HolderIndex limit) -> Result<std::optional<HolderIndex>> {
                  if (from >= limit) return std::nullopt;
                  KLOCK_TRY(found, find({k_indexes + from, limit - from}, ByteLock::shared));
                  if (!found) return std::nullopt;
                  return found->range.start - k_indexes;
                });
}

// A new ticket is locked together with all higher tickets, which fails if any of them is taken. This prevents
// a race: we find the last ticket and are delayed; the queue empties and fills again with other numbers; our
// number would then be ahead of waiters who came earlier.
Result<std::optional<Ticket>> LockFile::take_ticket() {
  for (;;) {
    KLOCK_TRY(last, last_ticket_before(k_ticket_limit));
    const Ticket mine = last ? *last + 1 : 0;
    if (mine >= k_ticket_limit) return failure(ErrorKind::system, "the queue in " + path_ + " is full");
    KLOCK_TRY(taken, try_lock(tickets_from(mine), ByteLock::exclusive));
    if (taken) {
      unlock_bytes(fd(), tickets_from(mine + 1));
      return mine;
    }
    KLOCK_TRY(rival, any_ticket(mine, k_ticket_limit));
    if (!rival) return std::nullopt;
  }
}

Status LockFile::unlink_now() {
  if (unlink(path_.c_str()) != 0 && errno != ENOENT) return path_failure("cannot remove", path_, errno);
  return {};
}

}  // namespace klock
