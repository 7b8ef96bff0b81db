// SPDX-License-Identifier: MIT
#include "store/local/session/kernel_hold.hpp"

#include "store/local/admin/inspect.hpp"
#include "store/local/lockfile/file_ownership.hpp"
#include "store/local/session/token_hold.hpp"
#include "util/system_calls.hpp"

#include <poll.h>

#include <algorithm>
#include <array>

namespace klock {
namespace {

// A stop request to one reader or slot holder wakes them all. So after a change that was not for us, we put
// off the next check for this long. The pause grows up to k_unwatched_interval while such changes keep
// coming.
constexpr std::chrono::milliseconds k_quiet_time{50};

}  // namespace

std::vector<int> KernelHold::descriptors() const {
  if (!state_.lease) return {};
  return {file_->fd(), state_.cross_user->fd()};
}

Result<Renewal> KernelHold::check(Extend extend, Instant deadline, Interrupt interrupt) {
  return state_.lease ? check_files() : TokenHold(local_).check(extend, deadline, interrupt);
}

// A guest (see HoldState::guest) locks nothing in our lock file, so the file's removal does not matter to it.
Result<bool> KernelHold::is_file_current() {
  return state_.guest ? true : file_->is_current();
}

Result<Renewal> KernelHold::check_files() {
  KLOCK_TRY(current, is_file_current());
  auto stop = read_stop_request();
  if (stop && stop->removed) return Gone{std::move(stop->request)};
  if (!current && !reclaim()) return Gone{};
  KLOCK_TRY(kept, state_.cross_user->restore());
  if (!kept) return local_->lost_to_others();
  Renewed renewed;
  renewed.reclaimed = !current && !state_.joined;
  if (state_.joined) {
    const auto record = read_hold(*file_, state_.index);
    if (record && record->id == *state_.joined)
      renewed.deadline = detached_until(*file_, *record, state_.index).value_or(k_never);
  }
  if (stop) {
    (stop->request.released ? release_reported_ : stop_reported_) = true;
    renewed.stop = std::move(stop->request);
  }
  return renewed;
}

// Returns the stop request for our hold, from the lock file or from the cross-user file.
std::optional<StopRecord> KernelHold::read_stop_request() const {
  // Check the cross-user file first. The sender writes the more detailed request to the lock file before it
  // changes the cross-user file, so we cannot miss the details.
  const bool asked = state_.cross_user->is_asked_to_stop();
  auto stop = read_written_stop();
  if (!stop && asked) stop = StopRecord{{}, {"another user", {}}};
  return stop;
}

std::optional<StopRecord> KernelHold::read_written_stop() const {
  if (state_.joined) return read_stop_for_joined(*file_, *state_.joined, state_.index);
  auto stop = read_stop(*file_, local_->claim.token.id(), state_.index);
  if (stop && stop->request.released) stop->request = {{}, {}, true};
  return stop;
}

void KernelHold::watch_files() {
  if (!events_.open(local_->path) || state_.cross_user->fd() < 0) return;
  // The cross-user file is added each time, as it may have been replaced since the last call.
  if (!events_.add(state_.cross_user->path(), FileEvents::k_changes) ||
      !events_.add(local_->directory->cross_user(), IN_MOVE_SELF))
    events_.close();
}

// Whether check() has something new to deal with: the lock file or the cross-user file is gone, or a request
// to stop or release has not been reported yet. Also keeps the lock file's date fresh.
Result<bool> KernelHold::has_changed() {
  KLOCK_TRY(current, is_file_current());
  if (!current || state_.cross_user->has_vanished()) return true;
  file_->keep_fresh(BootClock::now() + k_watched_interval);
  if (stop_reported_ && release_reported_) return false;
  const auto stop = read_stop_request();
  return stop && !(stop->request.released ? release_reported_ : stop_reported_);
}

Result<Wake> KernelHold::wait_for_change(Instant until, Interrupt interrupt) {
  if (!state_.lease) return TokenHold(local_).wait_for_change(until, interrupt);
  watch_files();
  Instant listen_from{};
  Instant check_at{};
  Duration quiet_time = k_quiet_time;
  // The first check comes after the watches are set, or a change just before them would be missed.
  for (bool must_check = true;;) {
    if (std::exchange(must_check, false)) {
      KLOCK_TRY(changed, has_changed());
      if (changed) return Wake::changed;
      check_at = BootClock::now() + events_.poll_interval();
    }
    const bool listens = BootClock::now() >= listen_from;
    const Instant slice =
        std::min({until, Instant(BootClock::now() + k_unwatched_interval), listens ? k_never : listen_from});
    std::array<pollfd, 2> fds{pollfd{interrupt.fd, POLLIN, 0},
                              pollfd{listens ? events_.fd() : -1, POLLIN, 0}};
    if (poll_or_exit(fds, poll_timeout(slice)) > 0) {
      if (fds[0].revents != 0) return Wake::interrupted;
      must_check = events_.drain() != 0;
    }
    const Instant now = BootClock::now();
    if (must_check && !local_->is_exclusive()) {
      quiet_time = now < listen_from + quiet_time ? std::min<Duration>(4 * quiet_time, k_unwatched_interval)
                                                  : k_quiet_time;
      listen_from = now + quiet_time;
    }
    if (until != k_never && now >= until) return Wake::timeout;
    // No event tells that the path leads elsewhere after a mount, or after a change behind a link.
    must_check |= listens && now >= slice && (now >= check_at || !is_file_current().value_or(true));
  }
}

// The cooldown of Claim::min_hold is written to the record at once, because it must last even if this process
// is killed.
Status KernelHold::set_command_started(bool started) {
  if (!state_.lease || state_.joined || local_->claim.min_hold == Duration::zero()) return {};
  const Instant until = started ? state_.lease->acquired_at + local_->claim.min_hold : Instant{};
  reserve(state_.record, until);
  auto linked = state_.cross_user->reserve(state_.record.id, until, true);
  KLOCK_CHECK(write_hold(*file_, state_.record, state_.index));
  return linked;
}

Result<ReleaseResult> KernelHold::release(const HoldEnd& end, Instant deadline, Interrupt interrupt) {
  // TokenHold deals with a repeated release. For a lost hold it does nothing, which is enough, as a kernel
  // lock ends with the processes that keep it.
  if (!state_.lease || end.kind == EventKind::lost)
    return TokenHold(local_).release(end, deadline, interrupt);
  const Claim& claim = local_->claim;
  Status mark;
  if (end.write_mark && claim.once) {
    KLOCK_TRY(renewal, check_files());
    if (std::holds_alternative<Renewed>(renewal))
      mark = local_->marks.put(claim.lock.key, *claim.once, claim.who, end.note, claim.is_item);
  }
  ReleaseResult result = end_hold();
  result.mark = std::move(mark);
  return result;
}

void KernelHold::unlock_file() {
  file_->drop_all();
  events_.close();
}

ReleaseResult KernelHold::end_hold() {
  ReleaseResult result;
  const std::shared_ptr<LockFile> file = file_;
  // Check the file before reading the stop request, as a remover writes its request before it unlinks the
  // file.
  const bool in_place = is_file_current().value_or(false);
  const auto stop = read_stop_request();
  if (stop) result.stop = stop->request;
  const bool removed = stop && stop->removed;
  const bool current = in_place || (!removed && reclaim());
  result.reclaimed = current && !in_place && !state_.joined;
  bool cooling = !state_.joined && reserved_until(*file, state_.record, state_.index);
  // The record could not be written earlier. Try again, as the command may have made room on the disk.
  if (cooling && !state_.lease->unwritten.empty()) cooling = set_command_started(true).has_value();
  const bool undisturbed = current && !removed && state_.cross_user->restore().value_or(true);
  if (state_.record.reserved_until_ns != 0 && !(current && cooling))
    (void)state_.cross_user->reserve(state_.record.id, {}, true);
  // Leave the cross-user lock before unlocking our file, or the next waiter in our queue would find it taken.
  state_.cross_user->leave([&] { return current && file->is_contested().value_or(false); });
  state_.guest = false;
  bool closing = false;
  if (current && local_->is_exclusive() && !state_.joined) {
    const bool closed = !cooling && file->try_lock_for_unlink().value_or(false);
    // Only an exclusive holder sets `left` here. For a slot, the next process that locks the slot's byte sets
    // it, as no other process touches that byte.
    const bool kept = record_left(*file, k_exclusive_index).value_or(true);
    closing = closed && !kept;
    result.kept_by_joined = kept;
  } else if (current && !state_.joined) {
    result.kept_by_joined = file->is_joined(state_.index).value_or(false);
  }
  if (closing) dispose_of(*file);
  state_.lease.reset();
  state_.joined.reset();
  unlock_file();
  file_.reset();
  if (local_->claim.mode == Mode::slots) file->touch();
  // The last of several holders tidies up. The kernel finds another holder at once, whereas each step of
  // tidy_up() walks through the locks of them all.
  const bool is_last = local_->is_exclusive() || file->hold_kind().value_or(std::nullopt) != ByteLock::shared;
  if (current && !cooling && !closing && is_last) tidy_up(local_->path);
  // Our lock file stays for the cooldown, and no process will remove it afterwards. So remove some files that
  // the expired cooldowns of earlier runs have left.
  if (cooling) collect_some_garbage(*local_->directory);
  result.status = undisturbed ? Released::done : Released::gone;
  return result;
}

}  // namespace klock
