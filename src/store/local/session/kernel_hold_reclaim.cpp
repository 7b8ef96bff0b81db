// SPDX-License-Identifier: MIT
// The part of KernelHold that takes a hold back after its file was removed (Claim::reclaim).
#include "store/local/lockfile/file_ownership.hpp"
#include "store/local/lockfile/holder_table.hpp"
#include "store/local/session/kernel_hold.hpp"

#include <set>

namespace klock {
namespace {

// How long a holder keeps trying to reclaim, in case a newcomer has locked the new file only briefly.
constexpr Duration k_newcomer_time = std::chrono::milliseconds(100);

}  // namespace

// Whether a conflicting hold may have come and gone since our file was removed. Only the log can show that,
// so the answer is true if the log cannot be written.
bool KernelHold::may_have_had_rival() const {
  if (!local_->events.takes_events()) return true;
  const Claim& claim = local_->claim;
  const std::vector<Event> events = local_->events.read({}).value_or(EventPage{}).events;
  std::set<std::string> later_slots;
  for (const Event& event : events) {
    if (event.lock.key != claim.lock.key) continue;
    if (ends_hold(event.kind)) later_slots.erase(event.id);
    if (event.kind != EventKind::acquired || event.fence <= state_.record.fence) continue;
    if (claim.mode == Mode::exclusive || event.mode == Mode::exclusive) return true;
    if (event.mode == Mode::slots) later_slots.insert(event.id);
    if (claim.mode == Mode::slots && later_slots.size() >= claim.slots) return true;
  }
  return false;
}

// Takes the lock in the new file, skipping the queue and keeping our old fence. Returns nullopt if somebody
// else has the lock, or may have had it meanwhile.
Result<std::optional<HolderIndex>> KernelHold::hold_again(LockFile& file) {
  KLOCK_TRY(taken, local_->try_hold_byte(file));
  KLOCK_TRY(joined, local_->is_exclusive() ? file.is_joined() : file.is_joined(k_exclusive_index));
  if (!taken || joined || is_reserved_against(file, local_->claim.mode) || may_have_had_rival())
    return std::nullopt;
  KLOCK_TRY(index, local_->is_exclusive() ? std::optional(k_exclusive_index)
                                          : take_index(file, local_->claim.mode, local_->claim.slots));
  if (index && !write_hold(file, state_.record, *index)) put_hold_in_locks(file, state_.record, *index);
  return index;
}

Result<std::optional<HolderIndex>> KernelHold::join_again(LockFile& file) {
  const auto index = index_of(file, *state_.joined);
  if (!index) return std::nullopt;
  KLOCK_TRY(locked, file.try_join(*index, joiner_of(local_->claim.token)));
  KLOCK_TRY(closing, file.is_closing());
  return locked && !closing && index_of(file, *state_.joined) == index ? index : std::nullopt;
}

Result<bool> KernelHold::reclaim_once() {
  KLOCK_CHECK(local_->directory->prepare());
  KLOCK_TRY(file, LockFile::open(local_->path, LockFile::Open::create, local_->directory->access()));
  if (!file) return false;
  KLOCK_CHECK(file->condition());
  KLOCK_CHECK(refuse_foreign(*file));
  KLOCK_TRY(index, state_.joined ? join_again(*file) : hold_again(*file));
  // An administrator may be removing the new file; see the race in Admission::recheck().
  if (!index || file->is_edited().value_or(true) || !file->is_current().value_or(false)) return false;
  if (const auto stop = state_.joined ? std::nullopt : read_stop(*file_, state_.record.id, state_.index))
    put_stop(*file, *stop, *index);
  unlock_file();  // the waiters in the old file now move to the new file
  KLOCK_CHECK(file_->become(*file));
  state_.index = *index;
  return true;
}

// Takes our hold back in a new lock file. Returns false if the hold is lost: its holder has no
// Claim::reclaim, or the attempt has failed. A joined run waits for its holder to reclaim, and then joins
// again.
bool KernelHold::reclaim() {
  if (!(state_.joined ? is_reclaiming(*file_, state_.index) : local_->claim.reclaim)) return false;
  const Instant limit = BootClock::now() + (state_.joined ? k_reclaim_time : k_newcomer_time);
  for (bool last = false; !last; sleep_until(BootClock::now() + std::chrono::milliseconds(5), {})) {
    // A joined run makes its last try when the holder has unlocked the old file: by then the holder has
    // either taken the new file or lost the hold.
    last = BootClock::now() >= limit || (state_.joined && !file_->is_held().value_or(false));
    if (reclaim_once().value_or(false)) return true;
  }
  tidy_up(local_->path);
  return false;
}

}  // namespace klock
