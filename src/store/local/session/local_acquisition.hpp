// SPDX-License-Identifier: MIT
// Takes a lock of the local store: at once if it is free, and otherwise through the queue in its lock file.
#pragma once

#include "store/local/cross_user/other_users.hpp"
#include "store/local/session/admission.hpp"
#include "store/local/session/queue_place.hpp"

namespace klock {

// A detached hold exists only as its record, so take_hold() returns a TokenHold for it. Any other hold is a
// KernelHold.
class LocalAcquisition final : public Acquisition {
 public:
  explicit LocalAcquisition(std::shared_ptr<const LocalClaim> local)
      : local_(std::move(local)), admission_(local_) {}
  ~LocalAcquisition() override;  // leaves the queue

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override;
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return place_.wait_for_change(*local_, cross_user(), until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override;
  std::unique_ptr<Hold> take_hold() override;

 private:
  std::optional<Lease>& lease() { return admission_.state().lease; }
  CrossUserLock& cross_user() { return *admission_.state().cross_user; }

  Attempt outcome();
  void detach();
  Result<Attempt> enter(bool enqueue, Instant deadline, Interrupt interrupt);
  Result<std::optional<Attempt>> enter_once(bool enqueue, Instant deadline, Interrupt interrupt);
  Result<Step> try_newcomer(LockFile& file, bool enqueue);
  Result<std::optional<Attempt>> after_newcomer_step(std::shared_ptr<LockFile> file, Step step, bool enqueue,
                                                     Instant deadline, Interrupt interrupt);
  Result<std::optional<Busy>> queue_up(std::shared_ptr<LockFile> file);
  Result<Attempt> advance(Instant deadline, Interrupt interrupt);
  Result<bool> try_overtaking();
  Result<Step> try_as_waiter();
  Step sleep_on(ByteRange byte, ByteWatch::For what);
  Result<Attempt> move(Instant deadline, Interrupt interrupt);

  // local_acquisition_busy.cpp
  Result<Busy> describe_busy(LockFile& file);
  void name_other_user(Busy& busy, OtherPrograms others);

  const std::shared_ptr<const LocalClaim> local_;
  Admission admission_;
  std::optional<Pause> pause_;  // as the current attempt has found it
  QueuePlace place_;
  bool goes_on_waiting_ = false;  // the `enqueue` of the current attempt
};

}  // namespace klock
