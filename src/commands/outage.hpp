// SPDX-License-Identifier: MIT
#pragma once

#include "commands/ancestors.hpp"
#include "commands/context.hpp"
#include "commands/return_watch.hpp"
#include "lease/acquirer.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// Where holds are instead of in the store of `context`. Precondition: local or unlocked.
std::unique_ptr<LockStore> open_fallback_store(const Context& context, Fallback fallback);

// A store that can't be reached before anything has begun: how things go on then (--if-unavailable), and that
// this is told, and noted in the log of this host and in the audit file. Used by one thread at a time: while
// one of watch_return() looks, by that.
class Outage {
 public:
  // `context` must outlive it. Touches nothing until the store is missed.
  explicit Outage(const Context& context) : context_(context) {}

  // `acquire` acquires in the store of context(). If that can't be reached and --if-unavailable says so, it
  // is called once more, for the fallback. That is only where the store gave no answer: one that said no may
  // know of others who hold the lock. Never with Claim::once, whose marks are in the store. `claims`: NAME's
  // first; the log tells of it, or of each where they go on without the store.
  Result<Acquisition> acquire_or_fall_back(std::vector<Claim> claims,
                                           const std::function<Result<Acquisition>()>& acquire);

  // For `acquire`: has its `policy` report the time for which the store is waited for.
  void observe(WaitPolicy& policy);

  // That of the store, or of the fallback once there is one.
  const Context& context() const { return fallback_context_ ? *fallback_context_ : context_; }
  Fallback fallback() const { return fallback_; }
  bool is_locked() const { return fallback_ != Fallback::unlocked; }  // else we go on without a lock

  // These do nothing where there is no fallback. Says that we go on without the store; and, once that is so,
  // notes it.
  void tell_fallback() const;
  void note_fallback();
  // What was noted has come to nothing.
  void note_failure(const std::string& why);
  // Looks from a thread of its own whether the store is back, and then tells and notes it once, in the
  // store's log too, and calls `then`. nullptr also if there is no thread to be had.
  std::unique_ptr<ReturnWatch> watch_return(std::function<void()> then = {});

 private:
  bool fall_back(Error& error);
  void end(const std::string& why);
  Status note(EventKind kind, const Claim& claim, const std::string& reason,
              std::optional<Duration> away = std::nullopt);
  bool note_return(Interrupt interrupt);
  bool waits() const { return context_.settings.if_unavailable.value == IfUnavailable::wait; }
  std::string told(const Error& error) const { return error.what + " (" + context_.store->describe() + ")"; }
  const char* how() const;
  const Claim& first() const { return claims_.front(); }

  const Context& context_;
  std::vector<Claim> claims_;
  std::unique_ptr<LockStore> host_;       // opened with the first event
  Instant since_{};                       // of the absence
  std::size_t noted_ = 0;                 // how many claims the store's log has been told of
  Error error_{ErrorKind::internal, {}};  // why there is a fallback
  Fallback fallback_ = Fallback::none;
  std::optional<Context> fallback_context_;
  bool away_ = false;  // and waited for
};

}  // namespace klock
