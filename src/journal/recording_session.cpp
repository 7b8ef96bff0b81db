// SPDX-License-Identifier: MIT
#include "journal/recording_session.hpp"

#include "lease/claim_event.hpp"

#include <algorithm>
#include <utility>

namespace klock {
namespace {

Milliseconds since(Instant then) {
  return std::chrono::floor<Milliseconds>(BootClock::now() - then);
}

}  // namespace

Event RecordingSession::event(EventKind kind) const {
  Event event = event_of(kind, claim_);
  if (ends_at_us_ != 0) event.wall_us = ends_at_us_;
  event.fence = lease_ ? lease_->fence : 0;
  return event;
}

void RecordingSession::note_no_lock(EventKind kind) {
  Event end = event(kind);
  end.waited = waiting_since_ ? since(*std::exchange(waiting_since_, std::nullopt)) : Milliseconds(0);
  if (kind != EventKind::skipped) end.reason = reason_;
  static_cast<void>(recorder_->note(end));
}

void RecordingSession::begin(bool enqueue, Instant deadline, Interrupt interrupt) {
  tried_ = true;
  inner_->begin(enqueue, deadline, interrupt);
}

Result<Attempt> RecordingSession::attempt(bool enqueue, Instant deadline, Interrupt interrupt) {
  tried_ = true;
  auto attempt = inner_->attempt(enqueue, deadline, interrupt);
  if (!attempt || lease_) return attempt;
  if (const auto* joined = std::get_if<Lease>(&*attempt); joined && joined->joined)
    joined_id_ = joined->joined_id;
  if (const auto* lease = std::get_if<Lease>(&*attempt); lease && !lease->joined) {
    begin_hold(*lease);
  } else if (std::holds_alternative<Completed>(*attempt)) {
    note_no_lock(EventKind::skipped);
  } else if (const auto* busy = std::get_if<Busy>(&*attempt)) {
    if (!enqueue || busy->full) {
      note_no_lock(EventKind::timed_out);
    } else if (!waiting_since_) {
      waiting_since_ = BootClock::now();
      static_cast<void>(recorder_->note(event(EventKind::waiting)));
    }
  }
  return attempt;
}

void RecordingSession::begin_hold(const Lease& lease) {
  lease_ = lease;
  confirmed_at_ = BootClock::now();
  start_ = event(EventKind::acquired);
  if (recorder_->store().has_leases() || claim_.detached)
    start_->ttl = std::chrono::floor<Milliseconds>(claim_.ttl);
  start_->waited = waiting_since_ ? since(*std::exchange(waiting_since_, std::nullopt)) : Milliseconds(0);
  if (claim_.for_script) tell_start();  // we start nothing
}

// Must come before any other event of the hold.
void RecordingSession::tell_start() {
  if (start_) static_cast<void>(recorder_->note(*start_));
  start_.reset();
}

void RecordingSession::on_command_started() {
  command_started_ = true;
  tell_start();
  inner_->on_command_started();
}

Result<Wake> RecordingSession::wait_for_change(Instant until, Interrupt interrupt) {
  tell_start();
  return inner_->wait_for_change(until, interrupt);
}

void RecordingSession::explain_end(EventKind kind, std::string reason) {
  end_kind_ = kind;
  reason_ = reason;
  inner_->explain_end(kind, std::move(reason));
}

void RecordingSession::set_result(RunResult result) {
  if (!claim_.who.has_result) return;
  result_ = result;
  inner_->set_result(result);
}

// Our run has ended, and its hold stays for those who have joined it.
void RecordingSession::note_result() {
  if (result_ == RunResult::none || !(lease_ || is_guards_release())) return;
  Event counted = event(EventKind::acquired);
  counted.who.has_result = false;
  counted.result = counted_result(result_, stop_request_ ? EventKind::forced : EventKind::released);
  counted.result_only = true;
  static_cast<void>(recorder_->note(counted));
}

void RecordingSession::withdraw(Instant deadline) {
  inner_->withdraw(deadline);
  if (waiting_since_) note_no_lock(end_kind_);
}

void RecordingSession::note_end(EventKind kind, Recorder::To to) {
  if (!lease_) return;
  tell_start();
  Event end = event(kind);
  end.held = since(lease_->acquired_at);
  end.result = counted_result(result_, kind);
  end.reason = reason_;
  if (stop_request_ && kind == EventKind::forced) {
    end.by = stop_request_->by;
    if (!stop_request_->released) end.reason = stop_request_->reason;
  }
  lease_.reset();
  static_cast<void>(recorder_->note(end, to));
}

// A removal is already in the store's log: the remover wrote it.
void RecordingSession::note_loss(std::optional<StopRequest> stop_request, std::string reason) {
  stop_request_ = std::move(stop_request);
  reason_ = std::move(reason);
  if (stop_request_) return note_end(EventKind::forced, Recorder::To::audit_file);
  note_end(EventKind::lost);
}

void RecordingSession::note_renewal(const Renewal& renewal) {
  if (const auto* asked = std::get_if<Renewed>(&renewal); asked && asked->stop && !asked->stop->released)
    stop_request_ = asked->stop;
  if (!lease_) return;
  if (const auto* other = std::get_if<NotMine>(&renewal)) note_loss(other->removed, "somebody else holds it");
  if (const auto* gone = std::get_if<Gone>(&renewal))
    note_loss(gone->removed, "nothing is held with its token");
  const auto* renewed = std::get_if<Renewed>(&renewal);
  if (renewed == nullptr) return;
  const Instant now = BootClock::now();
  const Duration gap = now - std::exchange(confirmed_at_, now);
  const bool late = recorder_->store().has_leases() && gap > claim_.ttl / 2;
  if (!renewed->reclaimed && !late) return;
  Event trouble = event(renewed->reclaimed ? EventKind::reclaimed : EventKind::renewed_late);
  trouble.late = std::chrono::floor<Milliseconds>(gap);
  static_cast<void>(recorder_->note(trouble));
}

Result<Renewal> RecordingSession::renew(Instant deadline, Interrupt interrupt) {
  tell_start();
  auto renewal = inner_->renew(deadline, interrupt);
  if (renewal) note_renewal(*renewal);
  return renewal;
}

Result<Renewal> RecordingSession::confirm(Instant deadline, Interrupt interrupt) {
  return inner_->confirm(deadline, interrupt);
}

// Whether the hold with our token has no process that would log its end. (A store that logs events itself
// need not be asked.)
bool RecordingSession::is_unattended(Instant deadline, Interrupt interrupt) {
  if (tried_) return false;
  if (is_guards_release()) return true;
  if (recorder_->store().notes_events()) return false;
  const auto renewal = inner_->confirm(deadline, interrupt);
  const auto* found = renewal ? std::get_if<Renewed>(&*renewal) : nullptr;
  if (found == nullptr || found->joined || found->deadline == k_never) return false;
  since_ = found->since;
  return true;
}

// Whether the guard releases because its main process is gone.
bool RecordingSession::is_guards_release() const {
  return !tried_ && !claim_.by_token;
}

// Whether the log has the start of our hold and not its end: a killed process may have logged neither, and a
// remover logs the end. Only recent events matter. If the log cannot be read, the end is logged.
bool RecordingSession::lacks_end(Instant deadline, Interrupt interrupt) const {
  if (recorder_->store().notes_events()) return true;
  const auto page = recorder_->store().events({}, deadline, interrupt);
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

// The hold that we have joined, as long as it is there, in a store that does not note events itself.
std::optional<Holder> RecordingSession::joined_hold(Instant deadline, Interrupt interrupt) const {
  if (joined_id_.empty() || recorder_->store().notes_events()) return std::nullopt;
  auto state = recorder_->store().inspect(claim_.lock, deadline, interrupt);
  if (!state) return std::nullopt;
  for (Holder& holder : state->holders)
    if (holder.id == joined_id_) return std::move(holder);
  return std::nullopt;
}

// The holder has left, and we were the last run that had joined its hold.
void RecordingSession::note_end_of_joined(const Holder& hold) const {
  if (stop_request_ && hold.who.pid == 0) return;  // logged by the process that forced it
  Event end = event(EventKind::released);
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
  static_cast<void>(recorder_->note(end));
}

void RecordingSession::note_release(Released released, bool unattended, Instant deadline,
                                    Interrupt interrupt) {
  if (released == Released::interrupted) return;
  if (inner_->stays()) {
    note_result();
    return lease_.reset();
  }
  // A hold of the kernel's is over before the guard gets here, so the next holder may have taken its record.
  const bool ended_with_main = is_guards_release() && command_started_ && !recorder_->store().notes_events();
  if (released != Released::done && !ended_with_main) return note_loss(stop_request_, reason_);
  if (lease_) return note_end(stop_request_ ? EventKind::forced : EventKind::released);
  // Read the log only for a hold that has ended: with many killed waiters, reading would delay the live ones.
  if (!unattended || (is_guards_release() && !lacks_end(deadline, interrupt))) return;
  Event end = event(EventKind::released);
  if (since_) end.held = since(*since_);
  end.unrenewed = claim_.by_token;
  end.result = result_;
  end.reason = reason_;
  static_cast<void>(recorder_->note(end));
}

Result<Released> RecordingSession::end_hold(Ending ending, Instant deadline, Interrupt interrupt) {
  tell_start();
  const bool unattended = is_unattended(deadline, interrupt);
  const auto joined = joined_hold(deadline, interrupt);
  ends_at_us_ = wall_us();
  KLOCK_TRY(released, (*inner_.*ending)(deadline, interrupt));
  if (auto stop_request = stop_at_release(); stop_request && !stop_request->released)
    stop_request_ = std::move(stop_request);
  if (joined && !joined_hold(deadline, interrupt)) note_end_of_joined(*joined);
  note_release(released, unattended, deadline, interrupt);
  return released;
}

Result<Released> RecordingSession::release(Instant deadline, Interrupt interrupt) {
  return end_hold(&LockSession::release, deadline, interrupt);
}

Result<Released> RecordingSession::complete(Instant deadline, Interrupt interrupt) {
  return end_hold(&LockSession::complete, deadline, interrupt);
}

void RecordingSession::note_lost(const std::string& reason) {
  inner_->note_lost(reason);
  reason_ = reason;
  stop_request_.reset();
  note_end(EventKind::lost);
}

}  // namespace klock
