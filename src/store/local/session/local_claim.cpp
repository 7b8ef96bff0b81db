// SPDX-License-Identifier: MIT
#include "store/local/session/local_claim.hpp"

#include "store/local/admin/inspect.hpp"
#include "store/local/cross_user/other_users.hpp"
#include "store/local/lockfile/holder_table.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {

std::unique_ptr<CrossUserLock> LocalClaim::open_cross_user() const {
  return std::make_unique<CrossUserLock>(directory->cross_user(), lock_file_name(claim.lock.key));
}

PublicHold LocalClaim::as_public_hold(std::uint64_t fence) const {
  return {.id = claim.token.id(),
          .mode = claim.mode,
          .slots = claim.slots,
          .fence = fence,
          .since = BootClock::now(),
          .uid = geteuid(),
          .pid = claim.who.pid,
          .pid_namespace = pid_namespace_of(claim.who),
          .directory = directory->path()};
}

PublicHold LocalClaim::as_public_hold(const HoldRecord& record) const {
  PublicHold public_hold = as_public_hold(record.fence);
  public_hold.mode = record.mode;
  public_hold.slots = record.slots;
  public_hold.since = Instant(Duration(record.acquired_ns));
  return public_hold;
}

bool LocalClaim::others_leave_room(CrossUserLock& cross_user, Mode mode) const {
  PublicHold wanted = as_public_hold(0);
  wanted.mode = mode;
  return cross_user.has_room(wanted).value_or(true);
}

Result<std::optional<PublicHold>> LocalClaim::find_elsewhere(CrossUserLock& cross_user,
                                                             const std::vector<Token>& tokens) const {
  if (tokens.empty() || directory->cross_user().empty()) return std::nullopt;
  // Usually the hold is in our own file. Checking there first saves reading the holder tags of all readers.
  const auto file =
      tokens.size() == 1 ? LockFile::open(path, LockFile::Open::look).value_or(nullptr) : nullptr;
  if (file && find_hold(*file, tokens.front()).value_or(std::nullopt)) return std::nullopt;
  KLOCK_TRY(public_holds, cross_user.public_holds());
  for (PublicHold& one : public_holds) {
    const auto is_its = [&](const Token& token) { return token.id() == one.id; };
    if (one.cooldown || std::none_of(tokens.begin(), tokens.end(), is_its)) continue;
    // A public hold shows only the token's id. Skip a hold whose record is in our directory: for such a hold
    // the whole token is compared with the record instead.
    KLOCK_TRY(ours, inspect_lock(*directory, claim.lock));
    const auto is_it = [&](const Holder& holder) { return holder.fence == one.fence; };
    if (std::none_of(ours.holders.begin(), ours.holders.end(), is_it)) return std::move(one);
  }
  return std::nullopt;
}

Renewal LocalClaim::lost_to_others() const {
  CrossUserLock now(directory->cross_user(), lock_file_name(claim.lock.key));
  const auto holds = holds_of(now);
  if (!holds || holds->empty()) return Gone{};
  return NotMine{as_holder(holds->front())};
}

}  // namespace klock
