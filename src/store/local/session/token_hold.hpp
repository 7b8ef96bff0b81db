// SPDX-License-Identifier: MIT
// A hold of the local store that this process knows only by its token: a detached hold, which exists only as
// its record, or a hold that another process keeps.
#pragma once

#include "store/local/lockfile/holder_table.hpp"
#include "store/local/session/local_claim.hpp"

namespace klock {

// The stop request for the runs that have joined the hold with the id `hold`.
std::optional<StopRecord> read_stop_for_joined(const LockFile& file, const std::string& hold,
                                               HolderIndex index);

class TokenHold final : public Hold {
 public:
  explicit TokenHold(std::shared_ptr<const LocalClaim> local)
      : local_(std::move(local)), cross_user_(local_->open_cross_user()) {}

  Result<Renewal> check(Extend extend, Instant deadline, Interrupt interrupt) override;
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return sleep_until(until, interrupt) ? Wake::timeout : Wake::interrupted;
  }
  Result<ReleaseResult> release(const HoldEnd& end, Instant deadline, Interrupt interrupt) override;
  Status set_command_started(bool) override { return {}; }  // only a KernelHold records a cooldown

 private:
  Result<Renewal> confirm_without_hold(const LockFile& file) const;
  Result<Renewal> extend_detached(LockFile& file, const FoundHold& hold, Instant deadline,
                                  Interrupt interrupt);
  Result<bool> rewrite(LockFile& file, const FoundHold& hold, Instant deadline, Interrupt interrupt,
                       const HoldRecord& record);
  Result<bool> update_link(const HoldRecord& record);
  Result<bool> still_excludes(const HoldRecord& record);
  Result<Released> end_hold(std::shared_ptr<LockFile> file, std::optional<HolderIndex> index,
                            Instant deadline, Interrupt interrupt);
  Result<Released> ask_to_release(LockFile& file, HolderIndex index, Instant deadline,
                                  Interrupt interrupt) const;

  const std::shared_ptr<const LocalClaim> local_;
  const std::unique_ptr<CrossUserLock> cross_user_;
};

}  // namespace klock
