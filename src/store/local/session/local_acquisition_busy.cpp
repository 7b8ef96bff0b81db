// SPDX-License-Identifier: MIT
// The part of LocalAcquisition that finds out who is in its way.
#include "store/local/cross_user/other_users.hpp"
#include "store/local/session/local_acquisition.hpp"

#include <algorithm>

namespace klock {
namespace {

void name_reserved_slot(const LockFile& file, Busy& busy) {
  const std::vector<Reservation> reserved = shared_reservations(file);
  if (reserved.empty()) return;
  busy.holder = to_holder(reserved.front().record, reserved.front().until);
  busy.cooldown =
      std::none_of(reserved.begin(), reserved.end(), [](const auto& one) { return one.record.detached; });
}

}  // namespace

Result<Busy> LocalAcquisition::describe_busy(LockFile& file) {
  Busy busy;
  KLOCK_TRY(kind, file.hold_kind());
  if (kind == ByteLock::exclusive) {
    if (const auto record = read_hold(file)) busy.holder = to_holder(record);
  } else if (const auto reserved = reservation(file, local_->claim.mode)) {
    busy.holder = to_holder(reserved->record, reserved->until);
    busy.cooldown = !kind && !reserved->record.detached;
    busy.retry_at = reserved->until;
  }
  KLOCK_TRY(kept, kept_indexes(file));
  if (kind != ByteLock::exclusive && !kept.empty()) {
    busy.cooldown = false;
    if (const auto record = read_hold(file, kept.front())) busy.holder = to_holder(record);
  }
  if (!busy.holder && local_->claim.mode == Mode::slots) name_reserved_slot(file, busy);
  const Ticket mine = place_.ticket.value_or(LockFile::k_ticket_limit);
  KLOCK_TRY(before, file.tickets_before(mine));
  KLOCK_TRY(holder, file.holder_ticket());
  busy.ahead = before.size();
  if (holder && std::binary_search(before.begin(), before.end(), *holder)) --busy.ahead;
  if (!busy.holder)
    name_other_user(busy,
                    busy.ahead == 0 || !goes_on_waiting_ ? OtherPrograms::named : OtherPrograms::ignored);
  place_.ahead = before.size();
  place_.behind_holder = place_.ahead > 0 && busy.ahead == 0;
  if (place_.file) place_.watch_front(before);
  return busy;
}

void LocalAcquisition::name_other_user(Busy& busy, OtherPrograms others) {
  const auto holds = holds_of(cross_user(), others);
  if (!holds || holds->empty()) return;
  const auto runs =
      std::find_if(holds->begin(), holds->end(), [](const PublicHold& one) { return !one.cooldown; });
  const PublicHold& shown = runs != holds->end() ? *runs : holds->front();
  busy.holder = as_holder(shown);
  busy.cooldown = shown.cooldown;
  busy.retry_at = shown.until.value_or(k_never);
}

}  // namespace klock
