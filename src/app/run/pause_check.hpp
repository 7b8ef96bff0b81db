// SPDX-License-Identifier: MIT
// A store refuses a claim only if that very lock is paused. PauseCheck makes a run obey its other pauses:
// that of its job or pool, and those of the locks that it has taken before it had to wait for another.
#pragma once

#include "app/locking/lock_set.hpp"
#include "app/run/plan.hpp"

namespace klock {

// The last check comes when the run has all its locks and its start is recorded. So either the run sees a
// pause, or `klock pause -w` sees the run. A pause that this user may not read is not obeyed. For the main
// thread only.
class PauseCheck {
 public:
  // `on_lease` is called with the lease of NAME, before the last check. `context` and `plan` must outlive
  // this object.
  PauseCheck(const Context& context, const Plan& plan, LockSet::Acquirer acquirer,
             std::function<void(const Lease&)> on_lease);

  // Wraps the acquirer. Each request gets the time that the attempt had when it began. Only take_hold() and
  // the destructor of the result may be called after this object's end.
  std::unique_ptr<Acquisition> acquire(const Claim& claim);

  // The name whose pause a check has found, or "".
  const std::string& paused_name() const { return paused_name_; }

 private:
  class Checked;

  std::vector<LockName> names_after(const Claim& claim, const Lease& lease) const;
  Result<std::optional<Pause>> find_pause(const std::vector<LockName>& names, Instant deadline,
                                          Interrupt interrupt);

  LockStore& store_;
  const Plan& plan_;
  const LockSet::Acquirer acquirer_;
  const std::function<void(const Lease&)> on_lease_;
  std::vector<LockName> taken_;  // the earlier locks, except those that the run has joined
  bool has_waited_ = false;
  std::string paused_name_;
};

}  // namespace klock
