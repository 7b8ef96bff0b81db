// SPDX-License-Identifier: MIT
// The part of a session that joins the hold of an outer run.
#include "store/local/session/local_session.hpp"

namespace klock {
namespace {

// The hold that `ancestor` has, or has joined.
Result<std::optional<FoundHold>> find_covering(const LockFile& file, const Token& ancestor) {
  auto hold = find_hold(file, ancestor);
  return !hold || *hold ? std::move(hold) : find_joined(file, ancestor);
}

// Whether `claim` is a reader beside a hold of this kind, rather than a part of it. Errors: config, if it
// asks for more.
Result<bool> goes_beside(const Claim& claim, Mode mode, std::size_t slots) {
  if (mode == Mode::exclusive) return false;
  if (claim.mode == Mode::shared) return true;
  if (claim.mode != mode) return asks_for_more(mode, claim.mode);
  if (slots != claim.slots) return other_slots(slots, claim.slots);
  return false;
}

}  // namespace

// A hold that covers an ancestor covers us, unless ours asks for more. busy: there is none.
Result<LocalSession::Step> LocalSession::join(LockFile& file) {
  for (const Token& ancestor : claim_.ancestors) {
    KLOCK_TRY(step, join(file, ancestor));
    if (step != Step::busy) return step;
  }
  return join_as_guest();
}

// A reader gets its own hold beside a non-exclusive one. It skips the queue, whose waiters may be waiting for
// our ancestor. Other claims register as joined, so that the hold lasts for them.
Result<LocalSession::Step> LocalSession::join(LockFile& file, const Token& ancestor) {
  KLOCK_TRY(hold, find_covering(file, ancestor));
  if (!hold) return Step::busy;
  const HoldRecord& record = hold->record;
  KLOCK_TRY(beside, goes_beside(claim_, record.mode, record.slots));
  KLOCK_TRY(noted, beside ? file.try_share() : file.try_join(hold->index, joiner_of(claim_.token)));
  if (!noted) return Step::again;  // someone just looks whether all who have joined are gone
  // Only now: see holder_table.hpp.
  KLOCK_TRY(closing, file.is_closing());
  KLOCK_TRY(current, file.is_current());
  KLOCK_TRY(still, find_covering(file, ancestor));
  if (closing || !current || !still || still->record.id != record.id) {
    file.drop_all();
    return Step::again;
  }
  if (beside) {
    KLOCK_TRY(step, confirm(file, std::nullopt, true));
    return step == Step::held ? step : Step::busy;
  }
  return become_part_of(file, *still);
}

Result<LocalSession::Step> LocalSession::become_part_of(LockFile& file, const FoundHold& hold) {
  KLOCK_TRY(entered, enter_common(hold.record.mode, hold.record.fence));
  if (!entered) {
    file.drop_all();
    return Step::busy;
  }
  keep_pinned(file, hold.index);
  index_ = hold.index;
  joined_ = hold.record.id;
  lease_ = Lease{BootClock::now(), hold.until.value_or(k_never), hold.record.fence, true, hold.record.id};
  return Step::held;
}

// The hold is another user's. We take nothing in our own file: whoever waits there waits for our ancestor.
Result<LocalSession::Step> LocalSession::join_as_guest() {
  KLOCK_TRY(hold, find_elsewhere(claim_.ancestors));
  if (!hold) return Step::busy;
  KLOCK_TRY(beside, goes_beside(claim_, hold->mode, hold->slots));
  KLOCK_TRY(entered, enter_common(beside ? Mode::shared : hold->mode, hold->fence));
  if (!entered) return Step::busy;
  guest_ = true;
  joined_ = hold->id;
  lease_ = Lease{BootClock::now(), k_never, hold->fence, true};
  return Step::held;
}

Result<bool> LocalSession::enter_common(Mode mode, std::uint64_t fence) {
  PublicHold me = as_public_hold(fence);
  me.mode = mode;
  me.joined = true;
  return cross_user_.enter(std::move(me));
}

}  // namespace klock
