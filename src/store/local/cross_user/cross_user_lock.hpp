// SPDX-License-Identifier: MIT
#pragma once

#include "store/local/cross_user/public_hold.hpp"
#include "store/local/cross_user/reservation_links.hpp"
#include "store/local/directory/cross_user_directory.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// Makes a name the same lock for all users of a host. It uses flock(2) on STEM.lock in the common directory,
// shared for readers and slots, and on STEM.n for slot n. There is no queue here; each user has a separate
// one.
//
// To get in:  1. flock(2)  2. show a badge  3. find no badge and no reservation in the way  4. find that the
// path still leads to the file. A run that joins an existing hold skips 1. If two come at once, at least one
// sees the other in 3. The file is removed under an exclusive flock(2) and without a badge on it; step 4
// detects that.
//
// Where we may not make the directory or the file, we get in without them, unless somebody is in the way.
// Nothing blocks for more than a tenth of a second. One thread at a time. Errors: refused, if the file of
// that name is not klock's; system.
class CrossUserLock {
 public:
  // `directory` empty: there are no other users, and everybody gets in. `file_name`: see lock_file_name().
  CrossUserLock(std::string directory, const std::string& file_name);

  const std::string& path() const { return path_; }
  // Whether the last take() found the directory mounted read-only, so that it excludes nobody.
  bool is_read_only() const { return read_only_; }
  // Our lock lasts until leave(), or until the last copy of this descriptor is closed. -1: we hold nothing.
  int fd() const { return me_ ? file_.get() : -1; }

  // Processes and reservations, except ourselves and other programs that have locked the file.
  Result<std::vector<PublicHold>> public_holds();
  Result<std::vector<std::string>> public_hold_ids();
  // The reservation with this id, unless it has expired.
  Result<std::optional<PublicHold>> reservation_of(const std::string& id);
  // Whether take() is likely to succeed.
  Result<bool> has_room(PublicHold me);

  // Takes a new hold, in any free slot. False: others are in the way. Errors: also config, if it is held with
  // a different number of slots.
  Result<bool> take(PublicHold me);
  // Joins the hold that has the fence of `me`. False: that hold was not here, and others have come meanwhile.
  Result<bool> enter(PublicHold me);

  // Whether the file of our lock was removed.
  bool has_vanished() const;
  // Creates that file again; fd() keeps its number. False: somebody was faster, or has evicted us.
  Result<bool> restore();

  // Keeps our lock taken until `until`, even after we exit. A time in the past ends the reservation.
  Status reserve(const std::string& id, Instant until, bool cooldown);

  // `is_wanted` is asked once we have unlocked. True: the file stays for a waiter, who will leave() or
  // tidy().
  void leave(const std::function<bool()>& is_wanted = {});

  // Ends the reservation of `hold`, and tells its processes to stop, if the file is ours or we are root. Only
  // the last order is kept.
  Status ask_stop(const PublicHold& hold);
  // Only tells the processes of the hold with this fence.
  Status tell_to_stop(std::uint64_t fence);
  bool is_asked_to_stop() const;

  // Takes `hold` away, also from a frozen process. False: it stays until that process lets go,
  // as others hold the lock too, or the file is not ours to remove.
  Result<bool> evict(const PublicHold& hold);

  // Removes the files if nobody uses them, including those of `slots` slots. Best effort. Precondition: we
  // hold nothing.
  void tidy(std::size_t slots = 0);

 private:
  // unsettled: the file was just being removed, or is locked by somebody who shows no badge (yet).
  enum class Try { in, busy, unsettled };

  Status open(Want want);
  Result<bool> get_in(PublicHold me, Result<Try> (CrossUserLock::*try_once)(PublicHold&));
  Result<Try> try_take(PublicHold& me);
  Result<Try> try_enter(PublicHold& me);
  Status enter_to_end(const PublicHold& hold);
  Result<bool> find_room(PublicHold& me, bool lock_slot);
  bool is_excluded(const PublicHold& me, const std::vector<PublicHold>& reservations) const;
  std::vector<PublicHold> look() const;
  std::vector<PublicHold> reservations_for(const PublicHold& me) const;
  Status show(const PublicHold& me);
  bool lock_file(Mode mode);  // false: errno says why
  void unlock(std::size_t slot);
  void remove_unused(std::size_t slots);
  std::string slot_name(std::size_t slot) const { return stem_ + "." + std::to_string(slot); }
  ReservationLinks links() const { return {directory_, stem_}; }

  const std::string directory_path_;
  const std::string name_;
  const std::string stem_;
  const std::string path_;
  Fd directory_;
  Fd file_;  // stays open while we wait: closing it wakes the others who wait
  Fd slot_;
  bool read_only_ = false;
  std::optional<PublicHold> me_;           // set: we are in
  std::optional<PublicHold> reservation_;  // the one we have made since we got in
};

// A copy of `hold` for a process that joins it briefly, perhaps at the same time as others.
PublicHold as_temporary_joiner(PublicHold hold);

}  // namespace klock
