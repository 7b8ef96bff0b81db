// SPDX-License-Identifier: MIT
// Logs what happens to a claim until it has the lock. See record_events().
#pragma once

#include "journal/recording_hold.hpp"

namespace klock {

class RecordingAcquisition final : public Acquisition {
 public:
  RecordingAcquisition(std::shared_ptr<const Recorder> recorder, Claim claim)
      : recorder_(std::move(recorder)), claim_(claim), inner_(recorder_->store().acquire(std::move(claim))) {}

  void begin(bool enqueue, Instant deadline, Interrupt interrupt) override {
    inner_->begin(enqueue, deadline, interrupt);
  }
  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override;
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return inner_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override;
  std::unique_ptr<Hold> take_hold() override;

 private:
  Milliseconds end_wait();
  void record_no_lock(const WaitEnd& end);
  void on_lease(const Lease& lease);

  const std::shared_ptr<const Recorder> recorder_;
  const Claim claim_;
  const std::unique_ptr<Acquisition> inner_;
  std::optional<Instant> waiting_since_;
  std::optional<RecordingHold::Grant> grant_;
};

}  // namespace klock
