// SPDX-License-Identifier: MIT
// A claim on the local store, with what its acquisition and its hold both need.
#pragma once

#include "lease/hold.hpp"
#include "store/local/cross_user/cross_user_lock.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "store/local/history/event_file.hpp"
#include "store/local/history/marks.hpp"
#include "store/local/lockfile/records.hpp"

#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// The parts of a store that its claims share. They may outlive the store.
struct LocalFiles {
  Marks marks;
  EventFile events;
  std::string prefix;
};

// A LocalClaim never changes, and none of its functions blocks.
struct LocalClaim {
  LocalClaim(std::shared_ptr<const LockDirectory> in, std::shared_ptr<const LocalFiles> its_files,
             Claim wanted)
      : directory(std::move(in)), files(std::move(its_files)), claim(std::move(wanted)) {}

  const std::shared_ptr<const LockDirectory> directory;
  const std::shared_ptr<const LocalFiles> files;
  const Marks& marks = files->marks;
  const EventFile& events = files->events;
  const std::string& prefix = files->prefix;
  const Claim claim;
  const std::string path = directory->file_path(claim.lock.key);  // the path of the lock file

  bool is_exclusive() const { return claim.mode == Mode::exclusive; }
  // Locks the byte `hold` of the lock file in the claim's mode. False: another process is in the way.
  Result<bool> try_hold_byte(LockFile& file) const {
    return is_exclusive() ? file.try_hold() : file.try_share();
  }

  // Returns the cross-user lock with the claim's key, not yet taken.
  std::unique_ptr<CrossUserLock> open_cross_user() const;
  // Our hold as other users see it. The second overload takes fence, mode, slots and start from `record`, as
  // the claim of an attached hold has only the token.
  PublicHold as_public_hold(std::uint64_t fence) const;
  PublicHold as_public_hold(const HoldRecord& record) const;
  // Whether the holds of other users are likely to leave room for a holder of `mode`. Returns true after an
  // error, which the attempt that follows will report.
  bool others_leave_room(CrossUserLock& cross_user, Mode mode) const;
  // Finds a hold that has the id of one of `tokens`, and whose record is not in our lock directory. Cooldowns
  // do not count.
  Result<std::optional<PublicHold>> find_elsewhere(CrossUserLock& cross_user,
                                                   const std::vector<Token>& tokens) const;
  // The result of a renewal that has lost the cross-user lock: NotMine if somebody else has it, and otherwise
  // Gone.
  Renewal lost_to_others() const;
};

// What a process has once it is admitted to the lock. Admission fills it in, and KernelHold takes it over.
struct HoldState {
  std::unique_ptr<CrossUserLock> cross_user;
  std::optional<Lease> lease = {};  // nullopt: nothing is held
  HolderIndex index = k_exclusive_index;
  std::optional<std::string> joined = {};  // the id of the hold that we have joined
  bool guest = false;      // the joined hold is another user's, so we hold nothing in our own file
  HoldRecord record = {};  // the record of our own hold; unused if we have joined one
};

}  // namespace klock
