// SPDX-License-Identifier: MIT
#include "store/local/session/admission.hpp"

#include "store/local/directory/file_system.hpp"
#include "store/local/lockfile/file_ownership.hpp"

namespace klock {

Admission::Admission(std::shared_ptr<const LocalClaim> local)
    : local_(std::move(local)), fence_clock_(local_->directory->path()), state_{local_->open_cross_user()} {}

Result<bool> Admission::is_completed() {
  if (!local_->claim.once || local_->claim.once->replaces) return false;
  KLOCK_TRY(mark, local_->marks.find(local_->claim.lock.key, local_->claim.once->key));
  completed_ = std::move(mark);
  return completed_.has_value();
}

Result<Step> Admission::admit(LockFile& file, std::optional<Ticket> ticket, bool skips_queue) {
  // Another program may have written to the file while we waited in the queue.
  auto step = (ticket ? refuse_foreign(file) : Status()).and_then([&] {
    return try_admit(file, ticket, skips_queue);
  });
  if (step && *step == Step::held) return step;
  if (step && *step == Step::joined && local_->is_exclusive()) (void)record_left(file, k_exclusive_index);
  state_.lease.reset();
  state_.index = k_exclusive_index;
  file.drop_hold();
  return step;
}

Result<Step> Admission::try_admit(LockFile& file, std::optional<Ticket> ticket, bool skips_queue) {
  KLOCK_TRY(condition, file.condition());
  if (!condition.linked) return Step::again;
  const auto last = condition.size > 0 ? read_hold(file) : std::nullopt;
  if (last && reserved_until(file, *last)) return Step::cooldown;
  if (local_->is_exclusive() && condition.size > 0 && is_reserved_against(file, Mode::exclusive))
    return Step::cooldown;
  // Check for other users before writing our record, so that a waiter never appears as the holder.
  if (ticket && !local_->others_leave_room(*state_.cross_user, local_->claim.mode)) return Step::no_room;
  KLOCK_TRY(chosen, choose_index(file));
  if (chosen != Step::held) return chosen;
  // With its flag a ticket no longer counts as a waiter, so the flag must follow the checks above.
  if (ticket && local_->is_exclusive()) KLOCK_CHECK(file.try_flag_ticket(*ticket));
  const auto before = local_->is_exclusive() ? last : read_hold(file, state_.index);
  KLOCK_CHECK(write_record(file, last));
  auto step = recheck(file, ticket || skips_queue);
  if (step == Step::held) step = exclude_other_users();
  if (step != Step::held) {
    (void)(before ? write_hold(file, *before, state_.index) : clear_hold(file, state_.index));
    return step;
  }
  if (ticket && !local_->is_exclusive()) file.drop_ticket(*ticket);
  return Step::held;
}

// The checks that come before our record is written. A reader or slot holder also gets its holder index here.
Result<Step> Admission::choose_index(LockFile& file) {
  KLOCK_TRY(joined, is_joined(file));
  if (joined) return Step::joined;
  if (!local_->is_exclusive()) {
    KLOCK_TRY(index, take_index(file, local_->claim.mode, local_->claim.slots));
    if (!index) return Step::no_room;
    state_.index = *index;
  }
  KLOCK_TRY(completed, is_completed());
  return completed ? Step::completed : Step::held;
}

Status Admission::write_record(LockFile& file, const std::optional<HoldRecord>& last) {
  const Instant now = BootClock::now();
  HoldRecord record;
  record.id = local_->claim.token.id();
  record.proof = proof_of(local_->claim.token);
  record.name = local_->claim.lock.name;
  record.key = local_->claim.lock.key;
  if (record.key != local_->prefix + record.name) record.prefix = local_->prefix;
  record.who = local_->claim.who;
  record.mode = local_->claim.mode;
  record.slots = local_->claim.slots;
  record.since_wall_ms = wall_ms();
  record.acquired_ns = now.time_since_epoch().count();
  KLOCK_TRY(fence, next_fence(file, local_->claim.mode, last ? last->fence : 0, fence_clock_));
  record.fence = fence.value;
  record.reclaims = local_->claim.reclaim;
  record.detached = local_->claim.detached;
  const Instant end = local_->claim.detached ? now + local_->claim.ttl : k_never;
  if (local_->claim.detached) reserve(record, end);
  auto written = write_hold(file, record, state_.index);
  if (!written && local_->claim.detached) {
    written.error().hint = "a hold without a process needs disk space there; 'klock run' does not";
    return written;
  }
  state_.lease = Lease{now, end, record.fence};
  state_.lease->fence_restarted = fence.restarted;
  if (!written) {
    put_hold_in_locks(file, record, state_.index);
    state_.lease->unwritten = written.error().what;
  }
  state_.record = std::move(record);
  return {};
}

// The checks that come after our record is written.
Result<Step> Admission::recheck(LockFile& file, bool skips_queue) {
  // Others may have priority: an administrator who is removing the last hold or, if we are a newcomer, a
  // waiter who queued while the last holder was still there. This check must follow the writing of our
  // record, because of this race: an administrator locks `edit`, finds the last holder's record, and finds
  // `hold` locked (by us); we write our record; the administrator unlinks the file. An administrator who
  // locks `edit` after this check finds our record instead. The same goes for a run that joins the last hold,
  // as it locks its `join` byte before it reads the record.
  KLOCK_TRY(contested, skips_queue ? file.is_edited() : file.is_contested());
  if (contested) return Step::again;
  // The administrator may also have unlinked the file, and unlocked `edit`, since our first check.
  KLOCK_TRY(condition, file.condition());
  if (!condition.linked) return Step::again;
  KLOCK_TRY(joined, is_joined(file));
  return joined ? Step::joined : Step::held;
}

// Whether joined runs keep a hold that conflicts with our claim. Once we have chosen a slot, a joined hold in
// that slot conflicts too.
Result<bool> Admission::is_joined(const LockFile& file) const {
  if (local_->is_exclusive()) return file.is_joined();
  KLOCK_TRY(joined, file.is_joined(k_exclusive_index));
  if (joined || local_->claim.mode == Mode::shared || state_.index == k_exclusive_index) return joined;
  return file.is_joined(state_.index);
}

// The last step of admission: takes the cross-user lock.
Result<Step> Admission::exclude_other_users() {
  PublicHold hold = local_->as_public_hold(state_.record);
  // The slot that is free in our own file is usually free for all users, which saves the search for one.
  if (hold.mode == Mode::slots) hold.slot = slot_at(state_.index);
  KLOCK_TRY(taken, state_.cross_user->take(std::move(hold)));
  if (!taken) return Step::no_room;
  if (const int code = state_.cross_user->denial(); code != 0)
    state_.lease->gap =
        Error{ErrorKind::refused,
              "other users are not excluded, as " + local_->directory->cross_user() +
                  (code == EROFS ? " is read-only here" : " is not writable for this user"),
              code == EROFS ? k_make_writable : FixedHint{"", "doctor", " tells how to fix that"}};
  if (!local_->claim.detached) return Step::held;
  auto reserved = state_.cross_user->reserve(state_.record.id, state_.lease->deadline, false);
  if (reserved) return Step::held;
  state_.cross_user->leave();
  return Unexpected(std::move(reserved).error());
}

}  // namespace klock
