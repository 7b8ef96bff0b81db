// SPDX-License-Identifier: MIT
#include "journal/recording_acquisition.hpp"

#include <utility>

namespace klock {

// Marks the wait as over, and returns how long it has lasted; 0 if we did not wait.
Milliseconds RecordingAcquisition::end_wait() {
  return waiting_since_ ? elapsed_since(*std::exchange(waiting_since_, std::nullopt)) : Milliseconds(0);
}

void RecordingAcquisition::record_no_lock(const WaitEnd& end) {
  if (claim_.is_item) return;
  Event event = event_of(end.kind, claim_);
  event.waited = end_wait();
  event.reason = end.reason;
  static_cast<void>(recorder_->record(event));
}

void RecordingAcquisition::on_lease(const Lease& lease) {
  grant_ = {lease, nullptr};
  if (lease.joined) return;
  Event start = event_of(EventKind::acquired, claim_);
  start.fence = lease.fence;
  if (recorder_->store().capabilities().leases || claim_.detached)
    start.ttl = std::chrono::floor<Milliseconds>(claim_.ttl);
  start.waited = end_wait();
  if (claim_.is_item) start.scope = Event::Scope::statistics;
  // A run logs `acquired` later, so that its command is not delayed. A script's hold has no command to start,
  // so it is logged at once. So is a run whose job has another name than its lock, because `klock pause -w`
  // finds it only by its record.
  if (claim_.for_script || (claim_.job && claim_.job->name != claim_.lock.name))
    static_cast<void>(recorder_->record(start));
  else
    grant_->start = std::make_unique<Event>(std::move(start));
}

Result<Attempt> RecordingAcquisition::attempt(bool enqueue, Instant deadline, Interrupt interrupt) {
  auto attempt = inner_->attempt(enqueue, deadline, interrupt);
  if (!attempt) return attempt;
  if (const auto* lease = std::get_if<Lease>(&*attempt)) {
    if (!grant_ || grant_->lease.fence != lease->fence) on_lease(*lease);
  } else if (std::holds_alternative<Completed>(*attempt)) {
    record_no_lock({EventKind::skipped});
  } else if (const auto* busy = std::get_if<Busy>(&*attempt)) {
    if (!enqueue || busy->full || busy->pause) {
      record_no_lock({EventKind::timed_out, busy->pause ? k_paused_reason : ""});
    } else if (!waiting_since_) {
      waiting_since_ = BootClock::now();
      static_cast<void>(recorder_->record(event_of(EventKind::waiting, claim_)));
    }
  }
  return attempt;
}

void RecordingAcquisition::cancel(const WaitEnd& end, Instant deadline) {
  inner_->cancel(end, deadline);
  if (waiting_since_) record_no_lock(end);
}

std::unique_ptr<Hold> RecordingAcquisition::take_hold() {
  return std::make_unique<RecordingHold>(recorder_, claim_, inner_->take_hold(), std::move(grant_));
}

}  // namespace klock
