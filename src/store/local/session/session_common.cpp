// SPDX-License-Identifier: MIT
// The part of a session that deals with the other users of the host: see common_lock.hpp.
#include "store/local/admin/survey.hpp"
#include "store/local/cross_user/other_users.hpp"
#include "store/local/directory/file_system.hpp"
#include "store/local/session/local_session.hpp"

#include <algorithm>

namespace klock {

Occupant LocalSession::as_occupant(std::uint64_t fence) const {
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
Occupant LocalSession::as_occupant(const HoldRecord& record) const {
  Occupant occupant = as_occupant(record.fence);
  occupant.mode = record.mode;
  occupant.slots = record.slots;
  occupant.since = Instant(Duration(record.acquired_ns));
  return occupant;
}

// Errors are reported by the attempt that follows.
bool LocalSession::others_leave_room(Mode mode) {
  Occupant wanted = as_occupant(0);
  wanted.mode = mode;
  return common_.has_room(wanted).value_or(true);
}

// The last step of getting in.
Result<LocalSession::Step> LocalSession::exclude_others() {
  KLOCK_TRY(taken, common_.take(as_occupant(record_)));
  if (!taken) return Step::no_room;
  if (common_.is_read_only())
    lease_->gap = Error{ErrorKind::refused,
                        "other users are not excluded, as " + directory_->common() + " is read-only here",
                        k_make_writable};
  if (!claim_.detached) return Step::held;
  auto reserved = common_.reserve(record_.id, lease_->deadline, false);
  if (reserved) return Step::held;
  common_.leave();
  return tl::unexpected(std::move(reserved).error());
}

void LocalSession::name_other_user(Busy& busy) {
  const auto holds = holds_of(common_);
  if (!holds || holds->empty()) return;
  const auto runs =
      std::find_if(holds->begin(), holds->end(), [](const Occupant& one) { return !one.cooldown; });
  const Occupant& shown = runs != holds->end() ? *runs : holds->front();
  busy.holder = as_holder(shown);
  busy.cooldown = shown.cooldown;
  busy.look_again = shown.until.value_or(k_never);
}

// A hold with one of these tokens, whose record is in another directory than ours.
Result<std::optional<Occupant>> LocalSession::find_elsewhere(const std::vector<Token>& tokens) {
  if (tokens.empty() || directory_->common().empty()) return std::nullopt;
  // The usual case, without a look at all the other readers.
  const auto file =
      tokens.size() == 1 ? LockFile::open(path_, LockFile::Open::look).value_or(nullptr) : nullptr;
  if (file && find_hold(*file, tokens.front()).value_or(std::nullopt)) return std::nullopt;
  KLOCK_TRY(occupants, common_.occupants());
  for (Occupant& one : occupants) {
    const auto is_its = [&](const Token& token) { return token.id() == one.id; };
    if (one.cooldown || std::none_of(tokens.begin(), tokens.end(), is_its)) continue;
    // Only the id can be compared here. If the record is in our directory, the whole token has been compared
    // already.
    KLOCK_TRY(ours, survey(*directory_, claim_.lock));
    const auto is_it = [&](const Holder& holder) { return holder.fence == one.fence; };
    if (std::none_of(ours.holders.begin(), ours.holders.end(), is_it)) return std::move(one);
  }
  return std::nullopt;
}

// Updates the link of a detached hold, before its record. False: the link was missing, and another user has
// the lock.
Result<bool> LocalSession::update_link(const HoldRecord& record) {
  KLOCK_TRY(entered, common_.enter(as_visitor(as_occupant(record))));
  auto reserved = common_.reserve(record.id, Instant(Duration(record.reserved_until_ns)), false);
  common_.leave();
  KLOCK_CHECK(reserved);
  return entered;
}

// Likewise, and changes nothing.
Result<bool> LocalSession::still_excludes(const HoldRecord& record) {
  KLOCK_TRY(own, common_.reservation_of(record.id));
  if (own && own->fence == record.fence) return true;
  KLOCK_TRY(occupants, common_.occupants());
  const auto is_it = [&](const Occupant& one) { return one.fence == record.fence; };
  if (occupants.empty() || std::any_of(occupants.begin(), occupants.end(), is_it)) return true;
  return common_.has_room(as_occupant(record)).value_or(false);
}

// Called when our common file is gone and cannot be restored.
Renewal LocalSession::lost_to_others() const {
  CommonLock now(directory_->common(), lock_file_name(claim_.lock.key));
  const auto holds = holds_of(now);
  if (!holds || holds->empty()) return Gone{};
  return NotMine{as_holder(holds->front())};
}

}  // namespace klock
