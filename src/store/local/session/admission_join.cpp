// SPDX-License-Identifier: MIT
// The part of Admission that joins the hold of an outer run.
#include "store/local/session/admission.hpp"

namespace klock {
namespace {

// The hold that `ancestor` has, or has joined.
Result<std::optional<FoundHold>> find_covering(const LockFile& file, const Token& ancestor) {
  auto hold = find_hold(file, ancestor);
  return !hold || *hold ? std::move(hold) : find_joined(file, ancestor);
}

// Whether `claim` gets a reader's hold of its own beside an ancestor's hold of `mode`, instead of joining
// that hold. Errors: config, if the claim asks for a stronger mode than the ancestor has, or for another
// number of slots.
Result<bool> goes_beside(const Claim& claim, Mode mode, std::size_t slots) {
  if (mode == Mode::exclusive) return false;
  if (claim.mode == Mode::shared) return true;
  if (claim.mode != mode) return asks_for_more(mode, claim.mode);
  if (slots != claim.slots) return other_slots(slots, claim.slots);
  return false;
}

}  // namespace

Result<Step> Admission::join(LockFile& file) {
  for (const Token& ancestor : local_->claim.ancestors) {
    KLOCK_TRY(step, join(file, ancestor));
    if (step != Step::busy) return step;
  }
  return join_as_guest();
}

// A reader gets its own hold beside an ancestor's non-exclusive hold. It skips the queue, whose waiters may
// be waiting for our ancestor. Other claims lock a `join` byte, so that the ancestor's hold lasts for them.
Result<Step> Admission::join(LockFile& file, const Token& ancestor) {
  KLOCK_TRY(hold, find_covering(file, ancestor));
  if (!hold) return Step::busy;
  const HoldRecord& record = hold->record;
  KLOCK_TRY(beside, goes_beside(local_->claim, record.mode, record.slots));
  KLOCK_TRY(locked, beside ? file.try_share() : file.try_join(hold->index, joiner_of(local_->claim.token)));
  if (!locked) return Step::again;  // a waiter is just checking whether all joined runs have ended
  // Find the hold again now that our byte is locked; holder_table.hpp describes the race.
  KLOCK_TRY(closing, file.is_closing());
  KLOCK_TRY(current, file.is_current());
  KLOCK_TRY(still, find_covering(file, ancestor));
  if (closing || !current || !still || still->record.id != record.id) {
    file.drop_all();
    return Step::again;
  }
  if (beside) {
    KLOCK_TRY(step, admit(file, std::nullopt, true));
    return step == Step::held ? step : Step::busy;
  }
  return become_part_of(file, *still);
}

Result<Step> Admission::become_part_of(LockFile& file, const FoundHold& hold) {
  KLOCK_TRY(entered, enter_cross_user(hold.record.mode, hold.record.fence));
  if (!entered) {
    file.drop_all();
    return Step::busy;
  }
  share_hold_in_locks(file, hold.index);
  state_.index = hold.index;
  state_.joined = hold.record.id;
  state_.lease =
      Lease{BootClock::now(), hold.until.value_or(k_never), hold.record.fence, true, hold.record.id};
  return Step::held;
}

// Joins an ancestor's hold whose record is in another lock directory, usually another user's. We lock nothing
// in our own lock file, because the waiters in that file are waiting for our ancestor.
Result<Step> Admission::join_as_guest() {
  KLOCK_TRY(hold, local_->find_elsewhere(*state_.cross_user, local_->claim.ancestors));
  if (!hold) return Step::busy;
  KLOCK_TRY(beside, goes_beside(local_->claim, hold->mode, hold->slots));
  KLOCK_TRY(entered, enter_cross_user(beside ? Mode::shared : hold->mode, hold->fence));
  if (!entered) return Step::busy;
  state_.guest = true;
  state_.joined = hold->id;
  state_.lease = Lease{BootClock::now(), k_never, hold->fence, true, hold->id};
  state_.lease->is_guest = true;
  return Step::held;
}

Result<bool> Admission::enter_cross_user(Mode mode, std::uint64_t fence) {
  PublicHold me = local_->as_public_hold(fence);
  me.mode = mode;
  me.joined = true;
  return state_.cross_user->enter(std::move(me));
}

}  // namespace klock
