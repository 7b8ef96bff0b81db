// SPDX-License-Identifier: MIT
// The part of a session that has a hold, or knows one by its token.
#include "holder/identity.hpp"
#include "store/local/admin/inspect.hpp"
#include "store/local/lockfile/file_ownership.hpp"
#include "store/local/session/local_session.hpp"
#include "util/backoff.hpp"

#include <algorithm>

namespace klock {
namespace {

// The pause between checks while a process gives up its hold.
constexpr std::chrono::milliseconds k_first_look{1};
constexpr std::chrono::milliseconds k_longest_look{50};

// The order for runs that have joined the hold. An order to release is only for the holder, and may have
// overwritten one that is meant for all.
std::optional<StopRecord> read_stop_for_joined(const LockFile& file, const std::string& hold,
                                               HolderIndex index) {
  auto stop = read_stop(file, hold, index);
  if (!stop || !stop->request.released) return stop;
  if (stop->request.by.empty()) return std::nullopt;
  stop->request.released = false;
  return stop;
}

tl::unexpected<Error> held_elsewhere(const PublicHold& hold) {
  if (hold.uid == geteuid())
    return failure(ErrorKind::refused, "the hold was taken by another user or with another XDG_RUNTIME_DIR",
                   "repeat this where it was taken");
  return failure(ErrorKind::refused, "the hold was taken by another user",
                 "repeat this as " + user_name(hold.uid));
}

}  // namespace

Result<Renewal> LocalSession::renew(Instant deadline, Interrupt interrupt) {
  return lease_ ? renew_kept() : renew_by_token(true, deadline, interrupt);
}

Result<Renewal> LocalSession::confirm(Instant deadline, Interrupt interrupt) {
  return lease_ ? renew_kept() : renew_by_token(false, deadline, interrupt);
}

// A guest holds nothing in this file, so its removal does not matter.
Result<bool> LocalSession::is_file_current() {
  return guest_ ? true : place_.file->is_current();
}

Result<Renewal> LocalSession::renew_kept() {
  KLOCK_TRY(current, is_file_current());
  auto stop = read_stop_request();
  if (stop && stop->removed) return Gone{std::move(stop->request)};
  if (!current && !reclaim()) return Gone{};
  KLOCK_TRY(kept, cross_user_.restore());
  if (!kept) return lost_to_others();
  Renewed renewed;
  renewed.reclaimed = !current && !joined_;
  if (joined_) {
    const auto record = read_hold(*place_.file, index_);
    if (record && record->id == *joined_)
      renewed.deadline = detached_until(*place_.file, *record, index_).value_or(k_never);
  }
  if (stop) {
    (stop->request.released ? release_reported_ : stop_reported_) = true;
    renewed.stop = std::move(stop->request);
  }
  return renewed;
}

// The order that is meant for us.
std::optional<StopRecord> LocalSession::read_stop_request() const {
  // In this order: the sender first writes the record, which has more details.
  const bool asked = cross_user_.is_asked_to_stop();
  auto order = read_written_stop();
  if (!order && asked) order = StopRecord{{}, {"another user", {}}};
  return order;
}

std::optional<StopRecord> LocalSession::read_written_stop() const {
  if (joined_) return read_stop_for_joined(*place_.file, *joined_, index_);
  auto stop = read_stop(*place_.file, claim_.token.id(), index_);
  if (stop && stop->request.released) stop->request = {{}, {}, true};
  return stop;
}

// The caller may be the script of a run that has joined a hold.
Result<Renewal> LocalSession::confirm_without_hold(const LockFile& file) const {
  KLOCK_TRY(joined, find_joined(file, claim_.token));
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

// A hold with a process needs no renewal, whoever asks.
Result<Renewal> LocalSession::renew_by_token(bool extend, Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(elsewhere, find_elsewhere({claim_.token}));
  if (elsewhere && elsewhere->until && extend) return held_elsewhere(*elsewhere);
  if (elsewhere) return Renewed{.deadline = elsewhere->until.value_or(k_never), .joined = elsewhere->joined};
  KLOCK_TRY(file, LockFile::open(path_, extend ? LockFile::Open::existing : LockFile::Open::look));
  if (!file) return Gone{};
  KLOCK_TRY(hold, find_hold(*file, claim_.token));
  if (!hold) return confirm_without_hold(*file);
  if (!hold->until) {
    Renewed renewed;
    if (auto stop = read_stop(*file, claim_.token.id(), hold->index)) renewed.stop = std::move(stop->request);
    return renewed;
  }
  KLOCK_TRY(excludes, still_excludes(hold->record));
  if (!excludes) return lost_to_others();
  if (!extend) return Renewed{.deadline = *hold->until, .since = Instant(Duration(hold->record.acquired_ns))};
  return extend_detached(*file, *hold, deadline, interrupt);
}

Result<Renewal> LocalSession::extend_detached(LockFile& file, const FoundHold& hold, Instant deadline,
                                              Interrupt interrupt) {
  const auto extend_to = [&](Instant until) -> Result<Renewal> {
    HoldRecord record = hold.record;
    reserve(record, until);
    KLOCK_TRY(renewed, rewrite(file, hold, deadline, interrupt, record));
    if (!renewed) return Gone{};
    if (until < *hold.until) file.touch();  // waiters sleep until the old end
    return Renewed{until};
  };
  const Instant until = BootClock::now() + claim_.ttl;
  KLOCK_TRY(renewal, extend_to(until));
  // Joined runs rely on the end that they read. Check only now: a run that joins later reads the new end.
  KLOCK_TRY(joined, file.is_joined(hold.index));
  return joined && until < *hold.until ? extend_to(*hold.until) : renewal;
}

// Replaces the record of a detached hold. Takes `hold`, as every writer of that record does. False: the hold
// is over. Errors: system, if others keep us from it until the deadline.
Result<bool> LocalSession::rewrite(LockFile& file, const FoundHold& hold, Instant deadline,
                                   Interrupt interrupt, const HoldRecord& record) {
  for (;;) {
    KLOCK_TRY(taken, hold.index == k_exclusive_index ? file.try_hold() : file.try_share());
    if (taken) break;
    KLOCK_TRY(still, find_hold(file, claim_.token));
    if (!still) return false;
    if (BootClock::now() >= deadline || !sleep_until(BootClock::now() + k_first_look, interrupt))
      return failure(ErrorKind::system, file.path() + " is being changed by another process");
  }
  const auto change = [&]() -> Result<bool> {
    KLOCK_TRY(still, find_hold(file, claim_.token));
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

Result<Released> LocalSession::release(Instant deadline, Interrupt interrupt) {
  if (lease_) return end_hold();
  if (place_.file) {
    withdraw(deadline);
    return Released::gone;
  }
  return release_by_token(deadline, interrupt);
}

Result<Released> LocalSession::complete(Instant deadline, Interrupt interrupt) {
  if (lease_ && claim_.once) {
    KLOCK_TRY(renewal, renew_kept());
    if (std::holds_alternative<Renewed>(renewal))
      marked_ = markers_.put(claim_.lock.key, *claim_.once, claim_.who);
  }
  return release(deadline, interrupt);
}

// Store it in the record, because the cooldown may outlive us.
Status LocalSession::count_min_hold(bool counts) {
  if (!lease_ || joined_ || claim_.min_hold == Duration::zero()) return {};
  const Instant until = counts ? lease_->acquired_at + claim_.min_hold : Instant{};
  reserve(record_, until);
  auto linked = cross_user_.reserve(record_.id, until, true);
  KLOCK_CHECK(write_hold(*place_.file, record_, index_));
  return linked;
}

Result<Released> LocalSession::end_hold() {
  const std::shared_ptr<LockFile> file = place_.file;
  const bool in_place = is_file_current().value_or(false);  // first: a remover writes its order before
  const auto order = read_stop_request();
  if (order) stop_at_release_ = order->request;
  const bool removed = order && order->removed;
  const bool current = in_place || (!removed && reclaim());
  bool cooling = !joined_ && reserved_until(*file, record_, index_);
  // The command may have made room on the disk.
  if (cooling && !lease_->unwritten.empty()) cooling = count_min_hold(true).has_value();
  const bool undisturbed = current && !removed && cross_user_.restore().value_or(true);
  if (record_.reserved_until_ns != 0 && !(current && cooling))
    (void)cross_user_.reserve(record_.id, {}, true);
  // First, or the next of our own queue would find it taken.
  cross_user_.leave([&] { return current && file->is_contested().value_or(false); });
  guest_ = false;
  bool closing = false;
  if (current && alone() && !joined_) {
    const bool closed = !cooling && file->try_close().value_or(false);
    // For a slot, its next holder does that: nobody else touches its byte.
    const bool kept = note_left(*file, k_exclusive_index).value_or(true);
    closing = closed && !kept;
    stays_ = kept;
  } else if (current && !joined_) {
    stays_ = file->is_joined(index_).value_or(false);
  }
  if (closing) dispose_of(*file);
  lease_.reset();
  joined_.reset();
  leave(place_);
  if (claim_.mode == Mode::slots) file->touch();
  if (current && !cooling && !closing) tidy_up(path_);
  // Our own file stays for the cooldown. Earlier runs have probably left such files too, so clean up.
  if (cooling) collect_some_garbage(*directory_);
  return undisturbed ? Released::done : Released::gone;
}

// The process that keeps it may have a command to stop first.
Result<Released> LocalSession::ask_to_release(LockFile& file, HolderIndex index, Instant deadline,
                                              Interrupt interrupt) const {
  const std::string id = claim_.token.id();
  StopRecord order = read_stop(file, id, index).value_or(StopRecord{id, {}});
  order.request.released = true;
  put_stop(file, order, index);
  file.touch();
  for (Backoff pauses(k_first_look, k_longest_look);;) {
    const Instant next = std::min(deadline, BootClock::now() + pauses.next());
    if (!sleep_until(next, interrupt)) return Released::interrupted;
    KLOCK_TRY(still, find_hold(file, claim_.token));
    if (!still) return Released::done;
    if (BootClock::now() >= deadline)
      return failure(ErrorKind::system, "the process that keeps it did not release it");
  }
}

// A detached hold is only its record. Any other hold is kept by a process. A live process is asked to give it
// up; otherwise the hold has just ended with the last copy of its descriptor (the guard's release).
Result<Released> LocalSession::release_by_token(Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(elsewhere, find_elsewhere({claim_.token}));
  if (elsewhere && claim_.by_token) return held_elsewhere(*elsewhere);
  cross_user_.tidy(claim_.slots);
  KLOCK_TRY(file, LockFile::open(path_, LockFile::Open::existing));
  if (!file) return Released::gone;
  KLOCK_TRY(hold, find_hold(*file, claim_.token));
  const auto index = index_of(*file, claim_.token.id());
  stays_ = index && file->is_joined(*index).value_or(false);
  if (hold && hold->until) {
    HoldRecord ended = hold->record;
    reserve(ended, Instant{});
    ended.left = true;
    KLOCK_TRY(written, rewrite(*file, *hold, deadline, interrupt, ended));
    file->touch();
    file.reset();
    tidy_up(path_);
    return written ? Released::done : Released::gone;
  }
  // The last copy of its descriptor is just being closed.
  if (hold && !claim_.by_token) return Released::done;
  if (hold) return ask_to_release(*file, hold->index, deadline, interrupt);
  KLOCK_TRY(kind, file->hold_kind());
  if (claim_.mode == Mode::slots) file->touch();
  file.reset();
  tidy_up(path_);
  if (index && !claim_.by_token) return Released::done;
  return kind == ByteLock::exclusive ? Released::not_mine : Released::gone;
}

}  // namespace klock
