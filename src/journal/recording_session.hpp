// SPDX-License-Identifier: MIT
#pragma once

#include "journal/recorder.hpp"

#include <memory>
#include <optional>
#include <string>

namespace klock {

// Wraps a session of the recorder's store and logs what happens to its claim. See record_events().
class RecordingSession final : public LockSession {
 public:
  RecordingSession(std::shared_ptr<const Recorder> recorder, Claim claim)
      : recorder_(std::move(recorder)), claim_(claim), inner_(recorder_->store().session(std::move(claim))) {}

  void begin(bool enqueue, Instant deadline, Interrupt interrupt) override;
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override;
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  void withdraw(Instant deadline) override;
  Result<Renewal> renew(Instant deadline, Interrupt interrupt) override;
  Result<Renewal> confirm(Instant deadline, Interrupt interrupt) override;
  Result<Released> release(Instant deadline, Interrupt interrupt) override;
  Result<Released> complete(Instant deadline, Interrupt interrupt) override;
  Status marked() const override { return inner_->marked(); }
  Status count_min_hold(bool counts) override { return inner_->count_min_hold(counts); }
  void on_command_started() override;
  void prepare_fork() override { inner_->prepare_fork(); }
  void explain_end(EventKind kind, std::string reason) override;
  void set_result(RunResult result) override;
  void note_lost(const std::string& reason) override;
  std::optional<StopRequest> stop_at_release() const override { return inner_->stop_at_release(); }
  std::vector<int> hold_fds() const override { return inner_->hold_fds(); }

 private:
  using Ending = Result<Released> (LockSession::*)(Instant, Interrupt);

  Result<Released> end_hold(Ending ending, Instant deadline, Interrupt interrupt);
  Event event(EventKind kind) const;
  void begin_hold(const Lease& lease);
  void tell_start();
  void note_end(EventKind kind, Recorder::To to = Recorder::To::all);
  void note_result();
  void note_no_lock(EventKind kind);
  void note_renewal(const Renewal& renewal);
  void note_loss(std::optional<StopRequest> stop_request, std::string reason);
  bool is_unattended(Instant deadline, Interrupt interrupt);
  bool is_guards_release() const;
  bool lacks_end(Instant deadline, Interrupt interrupt) const;
  std::optional<Holder> joined_hold(Instant deadline, Interrupt interrupt) const;
  void note_end_of_joined(const Holder& hold) const;
  void note_release(Released released, bool unattended, Instant deadline, Interrupt interrupt);

  const std::shared_ptr<const Recorder> recorder_;
  const Claim claim_;
  const std::unique_ptr<LockSession> inner_;
  bool tried_ = false;  // false: we know the hold, if any, only by its token
  bool command_started_ = false;
  std::optional<Instant> waiting_since_;
  std::optional<Lease> lease_;  // our own hold, until its end has been noted
  std::optional<Event> start_;  // not noted yet, as the command comes first
  Instant confirmed_at_{};
  std::string joined_id_;         // of the hold that we have joined
  std::int64_t ends_at_us_ = 0;   // the next hold may begin before we log this end; 0: not ended yet
  std::optional<Instant> since_;  // of a hold that is known by its token
  std::optional<StopRequest> stop_request_;
  EventKind end_kind_ = EventKind::gave_up;
  std::string reason_;
  RunResult result_ = RunResult::none;
};

}  // namespace klock
