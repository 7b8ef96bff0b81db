// SPDX-License-Identifier: MIT
// Makes a name the same lock for all users of a host, although each user has a lock directory of their own.
#pragma once

#include "store/local/cross_user/public_hold.hpp"
#include "store/local/cross_user/reservation_links.hpp"
#include "store/local/directory/cross_user_directory.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace klock {

// The cross-user lock uses flock(2) on STEM.lock in the cross-user directory (shared for readers and slot
// holders), and on STEM.n for slot n. STEM is the lock file's name without ".lock". There is no queue here;
// each user has a separate queue.
//
// To take the lock, a process
//   1. calls flock(2), unless it joins an existing hold,
//   2. puts up its holder tag (holder_tags.hpp),
//   3. checks that no other holder tag and no reservation conflicts with it,
//   4. checks that the path still leads to the file.
// If two processes come at once, at least one sees the other in step 3. The file is removed under an
// exclusive flock(2) and with no holder tag on it; step 4 detects such a removal.
//
// If we may not create the directory or the file, taking the lock succeeds without them, unless another hold
// conflicts. Nothing blocks for more than a tenth of a second. One thread at a time. Errors: refused, if the
// file of that name is not klock's; system.
class CrossUserLock {
 public:
  // With an empty `directory` there are no other users, and taking the lock always succeeds. `file_name`
  // comes from lock_file_name().
  CrossUserLock(std::string directory, const std::string& file_name);

  const std::string& path() const { return path_; }
  const std::string& directory_path() const { return directory_path_; }
  // If the last take() found the directory but could not use it, or a service could not make it, our hold
  // excludes no other user. Returns the errno of that failure, or 0.
  int denial() const { return denial_; }
  // Our lock lasts until leave(), or until the last copy of this descriptor is closed. -1: we hold nothing.
  int fd() const { return me_ ? file_.get() : -1; }

  // The holds of other klock processes, and the reservations. Other programs that have locked the file are
  // not included.
  Result<std::vector<PublicHold>> public_holds();
  Result<std::vector<std::string>> public_hold_ids();
  // The reservation with this id, unless it has expired.
  Result<std::optional<PublicHold>> reservation_of(const std::string& id);
  // Whether take() is likely to succeed.
  Result<bool> has_room(PublicHold me);

  // Takes a new hold, in `me.slot` or else in any free slot. Returns false if others are in the way. Errors:
  // also config, if the lock is held with a different number of slots.
  Result<bool> take(PublicHold me);
  // Joins the hold that has the fence of `me`, or takes the lock anew if the cross-user file no longer has
  // that hold. Returns false if a conflicting hold is in the way.
  Result<bool> enter(PublicHold me);

  // Like enter(), but as_temporary_joiner() of `hold`, in order to change or end its reservation.
  Result<bool> enter_briefly(const PublicHold& hold);

  // Whether we hold the cross-user lock, but its file has been removed or replaced.
  bool has_vanished() const;
  // If the file was removed, creates it again and takes our lock there; fd() keeps its number. Returns false
  // if another user was faster, or if we were evicted.
  Result<bool> restore();

  // Keeps our lock taken until `until`, even after we exit. A time in the past ends the reservation. Does
  // nothing if we hold nothing.
  Status reserve(const std::string& id, Instant until, bool cooldown);

  // Unlocks, and removes the file if it is unused. `is_wanted` is called after the unlocking. If it returns
  // true, the file stays for a waiter, which will call leave() or tidy() later.
  void leave(const std::function<bool()>& is_wanted = {});

  // Ends the reservation of `hold`, and tells its processes to stop. Returns false if they cannot be told,
  // which needs the cross-user file's owner or root. That file keeps only the last stop request.
  Result<bool> ask_stop(const PublicHold& hold);

  // The fences of the holds that have a guest: a joined run of another user than the holder, or one whose
  // holder has left. Only ask_stop() is sure to reach a guest.
  Result<std::set<std::uint64_t>> holds_with_guests();

  bool is_asked_to_stop() const;

  // Takes `hold` away, even from a frozen process, by removing the cross-user file. Returns true if the hold
  // is gone. Returns false if it stays until its process lets go, because others hold the lock too or because
  // we may not remove the file.
  Result<bool> evict(const PublicHold& hold);

  // If nobody uses the lock, removes its cross-user file, its expired links, and the files of its first
  // `slots` slots. Best effort. Precondition: we hold nothing.
  void tidy(std::size_t slots = 0);

 private:
  // `unsettled` means "try again": the file was just being removed, or is locked by a process without a
  // holder tag, or another process is taking the lock at the same moment.
  enum class Try { in, busy, unsettled };

  Status open(Want want);
  Result<bool> retry_until_settled(PublicHold me, Result<Try> (CrossUserLock::*try_once)(PublicHold&));
  Result<Try> try_take(PublicHold& me);
  Result<Try> try_enter(PublicHold& me);
  Status enter_to_end(const PublicHold& hold);
  Result<bool> find_room(PublicHold& me, bool lock_slot, bool may_guess = false);
  bool has_rival(const PublicHold& me) const;
  bool is_excluded(const PublicHold& me, const std::vector<PublicHold>& reservations) const;
  std::vector<PublicHold> read_holds() const;
  Status put_tag(const PublicHold& me);
  bool lock_file(Mode mode);  // on false, errno has the reason
  void unlock(std::size_t slot);
  void remove_unused(std::size_t slots);
  std::string slot_name(std::size_t slot) const { return stem_ + "." + std::to_string(slot); }
  ReservationLinks links() const { return {directory_, stem_}; }

  const std::string directory_path_;
  const std::string name_;
  const std::string stem_;
  const std::string path_;
  Fd directory_;
  Fd file_;  // stays open while we wait, because closing it would wake the other waiters
  Fd slot_;
  int denial_ = 0;
  bool may_guess_ = false;                 // true until the first try of a take()
  std::optional<PublicHold> me_;           // our hold; nullopt: we hold nothing
  std::optional<PublicHold> reservation_;  // the reservation that we have made during this hold
};

// A copy of `hold` for a process that joins it briefly. The copy has a random id, so that several processes
// can join at once.
PublicHold as_temporary_joiner(PublicHold hold);

}  // namespace klock
