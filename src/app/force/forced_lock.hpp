// SPDX-License-Identifier: MIT
// One lock of `klock force-release`: showing its holds, and asking them to stop or removing them.
#pragma once

#include "app/context.hpp"
#include "app/force/forced_pattern.hpp"
#include "app/requests.hpp"
#include "util/exit_status.hpp"

#include <vector>

namespace klock {

// Prints its own messages. Each request has --store-timeout. `request` and `context` must outlive it.
class ForcedLock {
 public:
  // Finds the lock that the argument `name` means. Errors: usage; the store's.
  static Result<ForcedLock> named(const ForceReleaseRequest& request, const Context& context,
                                  const std::string& name);
  // For a lock that a pattern has matched.
  ForcedLock(const ForceReleaseRequest& request, const Context& context, LockState state);

  // Prints the holds, and keeps only those that are to end: all, or the one of --id, except those that klock
  // cannot or may not end. A pattern passes `spared`.
  void show_holds(const SparedHolds* spared = nullptr);

  // Asks the holders to stop, or with --now or --stale removes their holds. Keeps only the holders that have
  // to be waited for, also after an error. Errors: the store's.
  Status evict(const StopRequest& stop);

  void tell_of(const Holder& holder, const std::string& what, const std::string& hint) const;
  void tell_if_item() const;  // that it may start again

  const std::string& name() const { return name_; }
  const LockState& state() const { return state_; }
  int status() const { return status_; }  // the highest so far

 private:
  void tell_of_free_lock();
  void tell_who_is_next() const;
  bool is_refused(const Holder& holder);
  void tell_outcome(Eviction outcome, const Holder& holder);
  void show(const std::string& what, const std::string& hint) const;
  void no(const std::string& what, const std::string& hint);
  std::string of(const Holder& holder) const;
  // The typed item may have a secret.
  const std::string& name_to_offer() const { return is_item_ ? state_.lock.name : name_; }

  const ForceReleaseRequest& request_;
  const Context& context_;
  LockState state_;
  std::string name_;  // for messages
  std::optional<std::string> key_;
  const bool several_ = state_.holders.size() > 1;
  bool is_item_ = false;  // of `klock each`; not known for a pattern
  int status_ = k_exit_ok;
};

// Whether the hold names a process. A detached hold (--for, --no-keeper) does not.
inline bool has_process(const Holder& holder) {
  return holder.who.pid > 0;
}

}  // namespace klock
