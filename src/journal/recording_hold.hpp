// SPDX-License-Identifier: MIT
// Logs what happens to a hold, up to its end. See record_events().
#pragma once

#include "journal/recorder.hpp"

#include <memory>
#include <optional>
#include <string>

namespace klock {

class RecordingHold final : public Hold {
 public:
  // What this process has learnt while it acquired the hold.
  struct Grant {
    Lease lease;
    std::unique_ptr<Event> start;  // the event `acquired`, unless it is logged already or the hold is joined
  };

  // Without `grant`, the hold is an attached hold (LockStore::attach()).
  RecordingHold(std::shared_ptr<const Recorder> recorder, Claim claim, std::unique_ptr<Hold> inner,
                std::optional<Grant> grant);

  Result<Renewal> check(Extend extend, Instant deadline, Interrupt interrupt) override;
  Pipelined* pipelined() override { return inner_->pipelined(); }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  Result<ReleaseResult> release(const HoldEnd& end, Instant deadline, Interrupt interrupt) override;
  Status set_command_started(bool started) override;
  void do_deferred_work() override;
  void prepare_fork() override { inner_->prepare_fork(); }
  std::vector<int> descriptors() const override { return inner_->descriptors(); }

 private:
  Event event(EventKind kind) const;
  RunResult result() const { return result_of(claim_, command_started_, succeeded_); }
  void record_start();
  Event end_event(EventKind kind) const;
  void record_end_of_run(EventKind kind);
  void record_end(EventKind kind, Recorder::To to = Recorder::To::all);
  void write_end(Event end, Recorder::To to = Recorder::To::all) const;
  void record_result();
  void record_renewal(const Renewal& renewal);
  void record_loss(std::optional<StopRequest> stop_request, std::string reason);
  bool is_unattended(Instant deadline, Interrupt interrupt);
  // Whether the hold is attached without Claim::by_token. The guard attaches in that way, to release the hold
  // after the klock process has gone.
  bool is_guards_release() const { return is_attached_ && !claim_.by_token; }
  bool lacks_end(Instant deadline, Interrupt interrupt) const;
  std::optional<Holder> joined_hold(Instant deadline, Interrupt interrupt) const;
  void record_end_of_joined(const Holder& hold) const;
  void record_release(const ReleaseResult& released, bool unattended, Instant deadline, Interrupt interrupt);

  const std::shared_ptr<const Recorder> recorder_;
  const Claim claim_;
  const std::unique_ptr<Hold> inner_;
  const bool is_attached_;
  bool command_started_ = false;
  std::optional<Lease> lease_;    // the lease of our own hold, until its end is logged
  std::unique_ptr<Event> start_;  // the event `acquired`, not logged yet so as not to delay the command
  Instant confirmed_at_ = BootClock::now();
  std::string joined_id_;  // the id of the hold that we have joined
  // The wall-clock time just before the release, or 0 until then. The end is logged with this time, because
  // the next hold may begin before we log it.
  std::int64_t ends_at_us_ = 0;
  std::optional<Instant> since_;  // the start of an attached hold
  std::optional<StopRequest> stop_request_;
  std::optional<EventKind> end_of_run_;  // the end that the job's record has
  std::string reason_;
  bool succeeded_ = false;
  bool found_done_ = false;
  bool is_quiet_ = false;
};

}  // namespace klock
