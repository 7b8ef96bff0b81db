// SPDX-License-Identifier: MIT
#include "store/local/session/token_hold.hpp"

#include "holder/identity.hpp"
#include "store/local/lockfile/file_ownership.hpp"
#include "util/backoff.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

// The pause between checks while a process gives up its hold.
constexpr std::chrono::milliseconds k_first_pause{1};
constexpr std::chrono::milliseconds k_longest_pause{50};

Unexpected<Error> held_elsewhere(const PublicHold& hold) {
  if (hold.uid == geteuid())
    return failure(ErrorKind::refused, "the hold was taken by another user or with another XDG_RUNTIME_DIR",
                   "repeat this where it was taken");
  return failure(ErrorKind::refused, "the hold was taken by another user",
                 "repeat this as " + user_name(hold.uid));
}

}  // namespace

// A request to release is meant only for the holder. But it may have been merged into an earlier stop request
// (`by` is set), which is meant for the joined runs too.
std::optional<StopRecord> read_stop_for_joined(const LockFile& file, const std::string& hold,
                                               HolderIndex index) {
  auto stop = read_stop(file, hold, index);
  if (!stop || !stop->request.released) return stop;
  if (stop->request.by.empty()) return std::nullopt;
  stop->request.released = false;
  return stop;
}

// A hold that a process keeps needs no renewal, so it is only confirmed, even with Extend::yes.
Result<Renewal> TokenHold::check(Extend extension, Instant deadline, Interrupt interrupt) {
  const bool extend = extension == Extend::yes;
  KLOCK_TRY(elsewhere, local_->find_elsewhere(*cross_user_, {local_->claim.token}));
  if (elsewhere && elsewhere->until && extend) return held_elsewhere(*elsewhere);
  if (elsewhere) return Renewed{.deadline = elsewhere->until.value_or(k_never), .joined = elsewhere->joined};
  KLOCK_TRY(file, LockFile::open(local_->path, extend ? LockFile::Open::existing : LockFile::Open::look));
  if (!file) return Gone{};
  KLOCK_TRY(hold, find_hold(*file, local_->claim.token));
  if (!hold) return confirm_without_hold(*file);
  if (!hold->until) {
    Renewed renewed;
    if (auto stop = read_stop(*file, local_->claim.token.id(), hold->index))
      renewed.stop = std::move(stop->request);
    return renewed;
  }
  KLOCK_TRY(excludes, still_excludes(hold->record));
  if (!excludes) return local_->lost_to_others();
  if (!extend) return Renewed{.deadline = *hold->until, .since = Instant(Duration(hold->record.acquired_ns))};
  return extend_detached(*file, *hold, deadline, interrupt);
}

// No hold has our token, but the token may belong to a run that has joined a hold.
Result<Renewal> TokenHold::confirm_without_hold(const LockFile& file) const {
  KLOCK_TRY(joined, find_joined(file, local_->claim.token));
  if (joined) {
    Renewed renewed{joined->until.value_or(k_never)};
    renewed.joined = true;
    if (auto stop = read_stop_for_joined(file, joined->record.id, joined->index))
      renewed.stop = std::move(stop->request);
    return renewed;
  }
  KLOCK_TRY(kind, file.hold_kind());
  if (kind == ByteLock::exclusive) return NotMine{to_holder(read_hold(file)), std::nullopt};
  return Gone{};
}

Result<Renewal> TokenHold::extend_detached(LockFile& file, const FoundHold& hold, Instant deadline,
                                           Interrupt interrupt) {
  const auto extend_to = [&](Instant until) -> Result<Renewal> {
    HoldRecord record = hold.record;
    reserve(record, until);
    KLOCK_TRY(renewed, rewrite(file, hold, deadline, interrupt, record));
    if (!renewed) return Gone{};
    if (until < *hold.until) file.touch();  // wakes the waiters, which would sleep until the old end
    return Renewed{until};
  };
  const Instant until = BootClock::now() + local_->claim.ttl;
  KLOCK_TRY(renewal, extend_to(until));
  // Joined runs rely on the end that they have read, so a joined hold must not get shorter. Check for them
  // after writing the new end, because a run that joins later reads the new end.
  KLOCK_TRY(joined, file.is_joined(hold.index));
  return joined && until < *hold.until ? extend_to(*hold.until) : renewal;
}

// Replaces the record of a detached hold. Locks `hold` meanwhile, as every writer of that record does.
// Returns false if the hold is over. Errors: system, if others keep `hold` locked until the deadline.
Result<bool> TokenHold::rewrite(LockFile& file, const FoundHold& hold, Instant deadline, Interrupt interrupt,
                                const HoldRecord& record) {
  for (;;) {
    KLOCK_TRY(taken, hold.index == k_exclusive_index ? file.try_hold() : file.try_share());
    if (taken) break;
    KLOCK_TRY(still, find_hold(file, local_->claim.token));
    if (!still) return false;
    if (BootClock::now() >= deadline || !sleep_until(BootClock::now() + k_first_pause, interrupt))
      return failure(ErrorKind::system, file.path() + " is being changed by another process");
  }
  const auto change = [&]() -> Result<bool> {
    KLOCK_TRY(still, find_hold(file, local_->claim.token));
    KLOCK_TRY(current, file.is_current());
    if (!still || !current) return false;
    KLOCK_TRY(linked, update_link(record));
    if (!linked && !record.left) return false;
    KLOCK_CHECK(write_hold(file, record, hold.index));
    return true;
  };
  auto changed = change();
  file.drop_hold();
  return changed;
}

// Updates the reservation link of a detached hold; call it before writing the record. Returns false if the
// link was missing and a conflicting hold has taken the cross-user lock.
Result<bool> TokenHold::update_link(const HoldRecord& record) {
  KLOCK_TRY(entered, cross_user_->enter_briefly(local_->as_public_hold(record)));
  auto reserved = cross_user_->reserve(record.id, Instant(Duration(record.reserved_until_ns)), false);
  cross_user_->leave();
  KLOCK_CHECK(reserved);
  return entered;
}

// Whether this detached hold still excludes other users. It does not if its reservation link is missing and
// another user has the lock.
Result<bool> TokenHold::still_excludes(const HoldRecord& record) {
  KLOCK_TRY(own, cross_user_->reservation_of(record.id));
  if (own && own->fence == record.fence) return true;
  KLOCK_TRY(public_holds, cross_user_->public_holds());
  const auto is_it = [&](const PublicHold& one) { return one.fence == record.fence; };
  if (public_holds.empty() || std::any_of(public_holds.begin(), public_holds.end(), is_it)) return true;
  return cross_user_->has_room(local_->as_public_hold(record)).value_or(false);
}

Result<ReleaseResult> TokenHold::release(const HoldEnd& end, Instant deadline, Interrupt interrupt) {
  if (end.kind == EventKind::lost) return ReleaseResult{Released::gone};
  KLOCK_TRY(elsewhere, local_->find_elsewhere(*cross_user_, {local_->claim.token}));
  if (elsewhere && local_->claim.by_token) return held_elsewhere(*elsewhere);
  cross_user_->tidy(local_->claim.slots);
  KLOCK_TRY(file, LockFile::open(local_->path, LockFile::Open::existing));
  if (!file) return ReleaseResult{Released::gone};
  const auto index = index_of(*file, local_->claim.token.id());
  const bool kept_by_joined = index && file->is_joined(*index).value_or(false);
  KLOCK_TRY(status, end_hold(std::move(file), index, deadline, interrupt));
  return ReleaseResult{.status = status, .kept_by_joined = kept_by_joined};
}

// A detached hold is ended by rewriting its record. Any other hold is kept by a process. With Claim::by_token
// that process is asked to release. Otherwise the caller is the guard, and the hold ends by itself with the
// last copy of its descriptor.
Result<Released> TokenHold::end_hold(std::shared_ptr<LockFile> file, std::optional<HolderIndex> index,
                                     Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(hold, find_hold(*file, local_->claim.token));
  if (hold && hold->until) {
    HoldRecord ended = hold->record;
    reserve(ended, Instant{});
    ended.left = true;
    KLOCK_TRY(written, rewrite(*file, *hold, deadline, interrupt, ended));
    file->touch();
    file.reset();
    tidy_up(local_->path);
    return written ? Released::done : Released::gone;
  }
  // Without Claim::by_token the caller is the guard, and the hold is about to end with the last copy of its
  // descriptor.
  if (hold && !local_->claim.by_token) return Released::done;
  if (hold) return ask_to_release(*file, hold->index, deadline, interrupt);
  KLOCK_TRY(kind, file->hold_kind());
  if (local_->claim.mode == Mode::slots) file->touch();
  file.reset();
  tidy_up(local_->path);
  if (index && !local_->claim.by_token) return Released::done;
  return kind == ByteLock::exclusive ? Released::not_mine : Released::gone;
}

// Asks the process that keeps the hold to release it, and waits, as that process may have a command to stop
// first.
Result<Released> TokenHold::ask_to_release(LockFile& file, HolderIndex index, Instant deadline,
                                           Interrupt interrupt) const {
  const std::string id = local_->claim.token.id();
  StopRecord stop = read_stop(file, id, index).value_or(StopRecord{id, {}});
  stop.request.released = true;
  put_stop(file, stop, index);
  file.touch();
  for (Backoff pauses(k_first_pause, k_longest_pause);;) {
    const Instant next = std::min(deadline, BootClock::now() + pauses.next());
    if (!sleep_until(next, interrupt)) return Released::interrupted;
    KLOCK_TRY(still, find_hold(file, local_->claim.token));
    if (!still) return Released::done;
    if (BootClock::now() >= deadline)
      return failure(ErrorKind::system, "the process that keeps it did not release it");
  }
}

}  // namespace klock
