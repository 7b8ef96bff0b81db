// SPDX-License-Identifier: MIT
// The part of a session that deals with the other users of the host: see cross_user_lock.hpp.
#include "store/local/admin/inspect.hpp"
#include "store/local/cross_user/other_users.hpp"
#include "store/local/directory/file_system.hpp"
#include "store/local/session/local_session.hpp"

#include <algorithm>

namespace klock {

PublicHold LocalSession::as_public_hold(std::uint64_t fence) const {
  return {.id = claim_.token.id(),
          .mode = claim_.mode,
          .slots = claim_.slots,
          .fence = fence,
          .since = BootClock::now(),
          .uid = geteuid(),
          .pid = claim_.who.pid,
          .pid_namespace = pid_namespace_of(claim_.who),
          .directory = directory_->path()};
}

// A fresh session knows no more of its hold than the token.
PublicHold LocalSession::as_public_hold(const HoldRecord& record) const {
  PublicHold public_hold = as_public_hold(record.fence);
  public_hold.mode = record.mode;
  public_hold.slots = record.slots;
  public_hold.since = Instant(Duration(record.acquired_ns));
  return public_hold;
}

// Errors are reported by the attempt that follows.
bool LocalSession::others_leave_room(Mode mode) {
  PublicHold wanted = as_public_hold(0);
  wanted.mode = mode;
  return cross_user_.has_room(wanted).value_or(true);
}

// The last step of getting in.
Result<LocalSession::Step> LocalSession::exclude_others() {
  KLOCK_TRY(taken, cross_user_.take(as_public_hold(record_)));
  if (!taken) return Step::no_room;
  if (cross_user_.is_read_only())
    lease_->gap = Error{ErrorKind::refused,
                        "other users are not excluded, as " + directory_->cross_user() + " is read-only here",
                        k_make_writable};
  if (!claim_.detached) return Step::held;
  auto reserved = cross_user_.reserve(record_.id, lease_->deadline, false);
  if (reserved) return Step::held;
  cross_user_.leave();
  return tl::unexpected(std::move(reserved).error());
}

void LocalSession::name_other_user(Busy& busy) {
  const auto holds = holds_of(cross_user_);
  if (!holds || holds->empty()) return;
  const auto runs =
      std::find_if(holds->begin(), holds->end(), [](const PublicHold& one) { return !one.cooldown; });
  const PublicHold& shown = runs != holds->end() ? *runs : holds->front();
  busy.holder = as_holder(shown);
  busy.cooldown = shown.cooldown;
  busy.look_again = shown.until.value_or(k_never);
}

// A hold with one of these tokens, whose record is in another directory than ours.
Result<std::optional<PublicHold>> LocalSession::find_elsewhere(const std::vector<Token>& tokens) {
  if (tokens.empty() || directory_->cross_user().empty()) return std::nullopt;
  // The usual case, without a look at all the other readers.
  const auto file =
      tokens.size() == 1 ? LockFile::open(path_, LockFile::Open::look).value_or(nullptr) : nullptr;
  if (file && find_hold(*file, tokens.front()).value_or(std::nullopt)) return std::nullopt;
  KLOCK_TRY(public_holds, cross_user_.public_holds());
  for (PublicHold& one : public_holds) {
    const auto is_its = [&](const Token& token) { return token.id() == one.id; };
    if (one.cooldown || std::none_of(tokens.begin(), tokens.end(), is_its)) continue;
    // Only the id can be compared here. If the record is in our directory, the whole token has been compared
    // already.
    KLOCK_TRY(ours, inspect_lock(*directory_, claim_.lock));
    const auto is_it = [&](const Holder& holder) { return holder.fence == one.fence; };
    if (std::none_of(ours.holders.begin(), ours.holders.end(), is_it)) return std::move(one);
  }
  return std::nullopt;
}

// Updates the link of a detached hold, before its record. False: the link was missing, and another user has
// the lock.
Result<bool> LocalSession::update_link(const HoldRecord& record) {
  KLOCK_TRY(entered, cross_user_.enter(as_temporary_joiner(as_public_hold(record))));
  auto reserved = cross_user_.reserve(record.id, Instant(Duration(record.reserved_until_ns)), false);
  cross_user_.leave();
  KLOCK_CHECK(reserved);
  return entered;
}

// Likewise, and changes nothing.
Result<bool> LocalSession::still_excludes(const HoldRecord& record) {
  KLOCK_TRY(own, cross_user_.reservation_of(record.id));
  if (own && own->fence == record.fence) return true;
  KLOCK_TRY(public_holds, cross_user_.public_holds());
  const auto is_it = [&](const PublicHold& one) { return one.fence == record.fence; };
  if (public_holds.empty() || std::any_of(public_holds.begin(), public_holds.end(), is_it)) return true;
  return cross_user_.has_room(as_public_hold(record)).value_or(false);
}

// Called when our common file is gone and cannot be restored.
Renewal LocalSession::lost_to_others() const {
  CrossUserLock now(directory_->cross_user(), lock_file_name(claim_.lock.key));
  const auto holds = holds_of(now);
  if (!holds || holds->empty()) return Gone{};
  return NotMine{as_holder(holds->front())};
}

}  // namespace klock
