// SPDX-License-Identifier: MIT
#include "journal/recording_hold.hpp"

#include <algorithm>
#include <utility>

namespace klock {

RecordingHold::RecordingHold(std::shared_ptr<const Recorder> recorder, Claim claim,
                             std::unique_ptr<Hold> inner, std::optional<Grant> grant)
    : recorder_(std::move(recorder)),
      claim_(std::move(claim)),
      inner_(std::move(inner)),
      is_attached_(!grant) {
  if (!grant) return;
  if (!grant->lease.is_guest) joined_id_ = grant->lease.joined_id;
  if (!grant->lease.joined) lease_ = std::move(grant->lease);
  start_ = std::move(grant->start);
}

Event RecordingHold::event(EventKind kind) const {
  Event event = event_of(kind, claim_);
  if (ends_at_us_ != 0) event.wall_us = ends_at_us_;
  event.fence = lease_ ? lease_->fence : 0;
  return event;
}

// Logs the deferred event `acquired`. Call it before logging any other event of the hold.
void RecordingHold::record_start() {
  if (start_) static_cast<void>(recorder_->record(*start_));
  start_.reset();
}

void RecordingHold::do_deferred_work() {
  record_start();
  inner_->do_deferred_work();
}

Status RecordingHold::set_command_started(bool started) {
  command_started_ = started;
  return inner_->set_command_started(started);
}

Result<Wake> RecordingHold::wait_for_change(Instant until, Interrupt interrupt) {
  record_start();
  return inner_->wait_for_change(until, interrupt);
}

// Counts the result of our run without logging an end, because joined runs still keep the hold.
void RecordingHold::record_result() {
  if (result() == RunResult::none || !(lease_ || is_guards_release())) return;
  Event counted = event(EventKind::acquired);
  counted.who.has_result = false;
  counted.result = counted_result(result(), stop_request_ ? EventKind::forced : EventKind::released);
  counted.result_only = true;
  if (claim_.is_item) counted.scope = Event::Scope::statistics;
  if (end_of_run_) counted.job.reset();
  static_cast<void>(recorder_->record(counted));
}

Event RecordingHold::end_event(EventKind kind) const {
  Event end = event(kind);
  end.held = elapsed_since(lease_->acquired_at);
  end.result = counted_result(result(), kind);
  end.found_done = found_done_;
  end.reason = reason_;
  if (stop_request_ && kind == EventKind::forced) {
    end.by = stop_request_->by;
    if (!stop_request_->released) end.reason = stop_request_->reason;
  }
  return end;
}

// Adds the end to the job's record, or corrects the end that is there.
void RecordingHold::record_end_of_run(EventKind kind) {
  LockStore& store = recorder_->store();
  if (!lease_ || !claim_.job || store.capabilities().logs_events || end_of_run_ == kind) return;
  end_of_run_ = kind;
  Event end = end_event(kind);
  end.job_only = true;
  static_cast<void>(store.history().record(end, k_never, {}));
}

void RecordingHold::record_end(EventKind kind, Recorder::To to) {
  if (!lease_) return;
  record_start();
  record_end_of_run(kind);
  Event end = end_event(kind);
  end.job.reset();
  lease_.reset();
  write_end(std::move(end), to);
}

void RecordingHold::write_end(Event end, Recorder::To to) const {
  if (claim_.is_item) end.scope = Event::Scope::statistics;
  static_cast<void>(recorder_->record(end, to));
  if (!claim_.is_item || (is_quiet_ && end.kind == EventKind::released)) return;
  Event start = event(EventKind::acquired);
  start.fence = end.fence;
  start.wall_us = end.wall_us - 1000 * end.held.value_or(Milliseconds()).count();
  start.waited = Milliseconds();
  start.scope = end.scope = Event::Scope::log;
  for (const Event* const one : {&start, &end}) static_cast<void>(recorder_->record(*one, to));
}

// Logs that the hold is lost. If there is a `stop_request`, the hold was removed by force. The remover has
// written that to the store's log, so only the audit file gets the event.
void RecordingHold::record_loss(std::optional<StopRequest> stop_request, std::string reason) {
  stop_request_ = std::move(stop_request);
  reason_ = std::move(reason);
  if (stop_request_) return record_end(EventKind::forced, Recorder::To::audit_file);
  record_end(EventKind::lost);
}

void RecordingHold::record_renewal(const Renewal& renewal) {
  if (const auto* asked = std::get_if<Renewed>(&renewal); asked && asked->stop && !asked->stop->released)
    stop_request_ = asked->stop;
  if (!lease_) return;
  if (const auto* other = std::get_if<NotMine>(&renewal))
    record_loss(other->removed, "somebody else holds it");
  if (const auto* gone = std::get_if<Gone>(&renewal))
    record_loss(gone->removed, "nothing is held with its token");
  const auto* renewed = std::get_if<Renewed>(&renewal);
  if (renewed == nullptr) return;
  const Instant now = BootClock::now();
  const Duration gap = now - std::exchange(confirmed_at_, now);
  const bool late = recorder_->store().capabilities().leases && gap > claim_.ttl / 2;
  if (!renewed->reclaimed && !late) return;
  Event trouble = event(renewed->reclaimed ? EventKind::reclaimed : EventKind::renewed_late);
  trouble.late = std::chrono::floor<Milliseconds>(gap);
  static_cast<void>(recorder_->record(trouble));
}

Result<Renewal> RecordingHold::check(Extend extend, Instant deadline, Interrupt interrupt) {
  if (extend == Extend::no) return inner_->confirm(deadline, interrupt);
  // An item may be taken ahead, and a dead invocation's guard logs no end for one that has not started.
  if (!claim_.is_item) record_start();
  auto renewal = inner_->renew(deadline, interrupt);
  if (renewal) record_renewal(*renewal);
  return renewal;
}

// Whether this is an attached hold whose end no other process would log, so that we must. That is so in the
// guard, and when we release a detached hold in a store that does not log events itself.
bool RecordingHold::is_unattended(Instant deadline, Interrupt interrupt) {
  if (!is_attached_) return false;
  if (is_guards_release()) return true;
  if (recorder_->store().capabilities().logs_events) return false;
  const auto renewal = inner_->confirm(deadline, interrupt);
  const auto* found = renewal ? std::get_if<Renewed>(&*renewal) : nullptr;
  if (found == nullptr || found->joined || found->deadline == k_never) return false;
  since_ = found->since;
  return true;
}

// Whether the log has the start of our hold but not its end. A killed process may have logged neither, and a
// process that removes a hold logs the end itself. Returns true, so that the end is logged, if the log cannot
// be read or the store logs events itself.
bool RecordingHold::lacks_end(Instant deadline, Interrupt interrupt) const {
  if (claim_.is_item) return command_started_;
  if (recorder_->store().capabilities().logs_events) return true;
  const auto page = recorder_->store().history().events({}, deadline, interrupt);
  if (!page) return true;
  const std::string id = claim_.token.id();
  bool has_start = false;
  for (const Event& event : page->events) {
    if (event.id != id || event.lock.key != claim_.lock.key) continue;
    if (ends_hold(event.kind)) return false;
    has_start |= event.kind == EventKind::acquired;
  }
  return has_start;
}

// Returns the hold that we have joined if it still exists. Always nullopt if the store logs events itself.
std::optional<Holder> RecordingHold::joined_hold(Instant deadline, Interrupt interrupt) const {
  if (joined_id_.empty() || recorder_->store().capabilities().logs_events) return std::nullopt;
  // The brief state spares a look at each of the other joined runs.
  auto states = recorder_->store().inspect_each({claim_.lock}, deadline, interrupt);
  if (!states) return std::nullopt;
  for (Holder& holder : states->front().holders)
    if (holder.id == joined_id_) return std::move(holder);
  return std::nullopt;
}

// Logs the end of a joined hold: its holder had left, and we were the last run that kept it.
void RecordingHold::record_end_of_joined(const Holder& hold) const {
  if (stop_request_ && hold.who.pid == 0) return;  // the process that forced the release has logged the end
  Event end = event(EventKind::released);
  end.job.reset();
  end.id = hold.id;
  end.fence = hold.fence;
  end.who = hold.who;
  end.held = hold.held;
  end.reason = "the last run that had joined it ended";
  if (stop_request_) {
    end.kind = EventKind::forced;
    end.by = stop_request_->by;
    end.reason = stop_request_->reason;
  }
  static_cast<void>(recorder_->record(end));
}

void RecordingHold::record_release(const ReleaseResult& released, bool unattended, Instant deadline,
                                   Interrupt interrupt) {
  if (released.status == Released::interrupted) return;
  if (released.kept_by_joined) {
    if (stop_request_) record_end_of_run(EventKind::forced);
    record_result();
    return lease_.reset();
  }
  // A kernel lock ends with the klock process, before the guard gets here, and the next holder may have
  // overwritten the record. So in the guard a status other than `done` does not mean that the hold was lost.
  const bool ended_with_klock_process =
      is_guards_release() && command_started_ && !recorder_->store().capabilities().logs_events;
  if (released.status != Released::done && !ended_with_klock_process)
    return record_loss(stop_request_, reason_);
  if (lease_) return record_end(stop_request_ ? EventKind::forced : EventKind::released);
  // Read the log only for a hold that has ended. If the guards of many killed waiters read it, they would
  // delay the live waiters.
  if (!unattended || (is_guards_release() && !lacks_end(deadline, interrupt))) return;
  Event end = event(EventKind::released);
  if (since_) end.held = elapsed_since(*since_);
  end.unrenewed = claim_.by_token;
  end.result = result();
  end.reason = reason_;
  write_end(std::move(end));
}

Result<ReleaseResult> RecordingHold::release(const HoldEnd& end, Instant deadline, Interrupt interrupt) {
  reason_ = end.reason;
  succeeded_ = end.succeeded;
  found_done_ = end.found_done;
  is_quiet_ = end.is_quiet;
  if (end.kind == EventKind::lost) {
    auto released = inner_->release(end, deadline, interrupt);
    stop_request_.reset();
    record_end(EventKind::lost);
    return released;
  }
  record_start();
  const bool unattended = is_unattended(deadline, interrupt);
  const auto joined = joined_hold(deadline, interrupt);
  ends_at_us_ = wall_us();
  // After the release, the run would look dead for a moment, and the next run's result could overtake ours.
  record_end_of_run(stop_request_ ? EventKind::forced : EventKind::released);
  KLOCK_TRY(released, inner_->release(end, deadline, interrupt));
  if (released.stop && !released.stop->released) stop_request_ = released.stop;
  if (joined && !joined_hold(deadline, interrupt)) record_end_of_joined(*joined);
  record_release(released, unattended, deadline, interrupt);
  return released;
}

}  // namespace klock
