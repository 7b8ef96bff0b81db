// SPDX-License-Identifier: MIT
// A hold of the local store that this process keeps by kernel locks. It needs no renewal; its holder only has
// to notice stop requests, and that the lock file was removed.
#pragma once

#include "store/local/session/file_events.hpp"
#include "store/local/session/local_claim.hpp"

namespace klock {

// Without a release, the hold ends when the last copies of descriptors() are closed. After a release this
// object behaves like a TokenHold.
class KernelHold final : public Hold {
 public:
  // Precondition: `state` has a lease.
  KernelHold(std::shared_ptr<const LocalClaim> local, std::shared_ptr<LockFile> file, FileEvents events,
             HoldState state)
      : local_(std::move(local)),
        file_(std::move(file)),
        events_(std::move(events)),
        state_(std::move(state)) {}

  Result<Renewal> check(Extend extend, Instant deadline, Interrupt interrupt) override;
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override;
  Result<ReleaseResult> release(const HoldEnd& end, Instant deadline, Interrupt interrupt) override;
  Status set_command_started(bool started) override;
  std::vector<int> descriptors() const override;

 private:
  Result<bool> is_file_current();
  Result<Renewal> check_files();
  std::optional<StopRecord> read_stop_request() const;
  std::optional<StopRecord> read_written_stop() const;
  void watch_files();
  Result<bool> has_changed();
  ReleaseResult end_hold();
  void unlock_file();

  // kernel_hold_reclaim.cpp
  bool reclaim();
  Result<bool> reclaim_once();
  Result<std::optional<HolderIndex>> hold_again(LockFile& file);
  Result<std::optional<HolderIndex>> join_again(LockFile& file);
  bool may_have_had_rival() const;

  const std::shared_ptr<const LocalClaim> local_;
  std::shared_ptr<LockFile> file_;
  FileEvents events_;
  HoldState state_;
  bool stop_reported_ = false;     // check() has returned a request to stop
  bool release_reported_ = false;  // check() has returned a request to release (StopRequest::released)
};

}  // namespace klock
