// SPDX-License-Identifier: MIT
#pragma once

#include "app/acquire/recovery_probe.hpp"
#include "app/context.hpp"
#include "holder/hold_environment.hpp"
#include "lease/wait_loop.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// Handles a store that is unreachable at the start (--if-unavailable): chooses the fallback, tells the user,
// and writes to this host's log and the audit file. Used by one thread at a time; while the thread of
// probe_for_recovery() runs, only by that thread.
class FallbackPolicy {
 public:
  // `context` must outlive it. Touches nothing until the store is found unreachable.
  // `only_shows`: something else excludes, and the store only shows the hold. If it is busy or fails, we go
  // on without it, in silence.
  explicit FallbackPolicy(const Context& context, bool only_shows = false)
      : context_(context), only_shows_(only_shows) {}

  // `acquire` acquires in the store of context(). If that can't be reached and --if-unavailable says so, it
  // is called once more, for the fallback. This happens only if the store gave no answer: a store that
  // refused may know of other holders. Never with Claim::once, whose marks are in the store. `claims`: NAME's
  // first; only that one is logged, except that a fallback is logged for each.
  Result<AcquireResult> acquire_or_fall_back(std::vector<Claim> claims,
                                             const std::function<Result<AcquireResult>()>& acquire);

  // For `acquire`: tells `policy` of the fallback, and makes it report the time spent waiting for the store.
  void observe(WaitPolicy& policy);

  // The context of the store, or of the fallback once there is one.
  const Context& context() const { return fallback_context_ ? *fallback_context_ : context_; }
  Fallback fallback() const { return fallback_; }
  bool is_locked() const { return fallback_ != Fallback::unlocked; }  // else we go on without a lock

  // These do nothing where there is no fallback. The first tells the user that we continue without the store;
  // the second logs it.
  void tell_fallback() const;
  void note_fallback();
  // Logs that the command did not start after all.
  void note_failure(const std::string& why);
  // Polls the store in a thread. When the store is back, tells the user, logs it (in the store too) and calls
  // `then`, once. Also nullptr if the thread cannot be started.
  std::unique_ptr<RecoveryProbe> probe_for_recovery(std::function<void()> then = {});

 private:
  bool wants_fallback() const;
  bool fall_back(Error& error);
  void use(Fallback fallback);
  bool is_degraded() const { return fallback_ != Fallback::none && !only_shows_; }
  void end(const std::string& why);
  Status note(EventKind kind, const Claim& claim, const std::string& reason,
              std::optional<Duration> away = std::nullopt);
  bool note_return(Interrupt interrupt);
  bool waits() const { return context_.settings.if_unavailable.value == IfUnavailable::wait; }
  std::string told(const Error& error) const { return error.what + " (" + context_.store->describe() + ")"; }
  const char* how() const;
  const Claim& first() const { return claims_.front(); }

  const Context& context_;
  const bool only_shows_;
  std::vector<Claim> claims_;
  std::unique_ptr<LockStore> host_;       // opened with the first event
  Instant since_{};                       // start of the outage
  std::size_t noted_ = 0;                 // how many claims the store's log has been told of
  Error error_{ErrorKind::internal, {}};  // why there is a fallback
  Fallback fallback_ = Fallback::none;
  std::optional<Context> fallback_context_;
  bool away_ = false;  // and waited for
};

}  // namespace klock
