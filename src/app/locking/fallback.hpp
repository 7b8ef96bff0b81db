// SPDX-License-Identifier: MIT
// --if-unavailable: decides what happens when the store cannot be reached before the lock is acquired.
#pragma once

#include "app/context.hpp"
#include "app/locking/recovery_probe.hpp"
#include "holder/hold_environment.hpp"
#include "lease/wait_loop.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// Whether --if-unavailable lets the work go on without the store.
bool wants_fallback(const Settings& settings);

// Chooses the fallback, tells the user, and writes to this host's log and the audit file. One thread at a
// time may use this object; while the thread of probe_for_recovery() runs, only that thread may.
class FallbackPolicy {
 public:
  // `context` must outlive this object. No log and no fallback store is opened until the store fails.
  // `is_display_only` means that another lock does the excluding, and the store only displays the hold. In
  // that case we go on without the store's lock, and without a message, if that lock is busy or the store
  // fails.
  explicit FallbackPolicy(const Context& context, bool is_display_only = false)
      : context_(context), is_display_only_(is_display_only) {}

  // Calls `acquire`, which must acquire in the store of context(). If that store cannot be reached and
  // --if-unavailable asks for a fallback, calls `acquire` a second time, for the fallback. There is no
  // fallback if the store has answered with an error, because it may know of other holders, nor with
  // Claim::once, whose marks are in the store. `claims` begins with the claim for NAME. A wait for the
  // store is logged for NAME only. This function does not log a fallback; see log_fallback().
  Result<AcquireResult> acquire_or_fall_back(std::vector<Claim> claims,
                                             const std::function<Result<AcquireResult>()>& acquire);

  // Call this from the `acquire` callback. It tells `policy` whether a fallback is available, and installs
  // the callbacks that report and log an outage of the store. With --on-gone reclaim and a store with leases,
  // it also sets WaitPolicy::reclaim_time and WaitPolicy::is_free; with --once, WaitPolicy::await_mark.
  void observe(WaitPolicy& policy);

  // Rules a fallback out from now on. `why` becomes the hint of the store's error.
  void forbid(const char* why) { forbidden_ = why; }

  // The context of the configured store, or of the fallback once there is one.
  const Context& context() const { return fallback_context_ ? *fallback_context_ : context_; }
  Fallback fallback() const { return fallback_; }
  bool is_locked() const { return fallback_ != Fallback::unlocked; }  // false: we go on without any lock

  // tell_fallback() tells the user that we continue without the store, and log_fallback() logs that for every
  // claim. Both do nothing if there is no fallback, or with `is_display_only`.
  void tell_fallback() const;
  void log_fallback();
  // Logs that the command was not started after all. Does nothing unless --if-unavailable has let us go on
  // without any lock.
  void log_failure(const std::string& why);
  // Polls the store in a thread. When the store is back, tells the user, logs the outage (in the store too),
  // calls `then`, and stops polling. Returns nullptr if there is no fallback, with `is_display_only`, or if
  // the thread cannot be started.
  std::unique_ptr<RecoveryProbe> probe_for_recovery(std::function<void()> then = {});

 private:
  bool fall_back(Error& error);
  void use(Fallback fallback);
  bool is_degraded() const { return fallback_ != Fallback::none && !is_display_only_; }
  void end(const std::string& why);
  Status log_event(EventKind kind, const Claim& claim, const std::string& reason,
                   std::optional<Duration> away = std::nullopt);
  bool check_recovery(Interrupt interrupt);
  bool waits() const { return context_.settings.if_unavailable.value == IfUnavailable::wait; }
  std::string describe_error(const Error& error) const {
    return error.what + " (" + context_.store->describe() + ")";
  }
  const char* how() const;
  const Claim& first() const { return claims_.front(); }

  const Context& context_;
  const bool is_display_only_;
  std::vector<Claim> claims_;
  const char* forbidden_ = nullptr;
  std::unique_ptr<LockStore> host_;       // the local store, for its log; opened on first use
  Instant since_{};                       // when the store's outage began
  std::size_t logged_claims_ = 0;         // how many claims have their fallback in the store's log
  Error error_{ErrorKind::internal, {}};  // the store's error that caused the fallback
  Fallback fallback_ = Fallback::none;
  std::optional<Context> fallback_context_;
  bool away_ = false;  // the store is unreachable, and we are waiting for it
};

}  // namespace klock
