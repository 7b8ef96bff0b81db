// SPDX-License-Identifier: MIT
#include "store/redis/session/fallback_session.hpp"

namespace klock::redis {

// Runs `call` on the script session, or on the transaction session once scripts have turned out to be
// forbidden. The call that finds this out has changed nothing, so it is safe to repeat.
template <class Call>
auto FallbackSession::with_fallback(const Call& call) {
  if (!plain_) {
    auto outcome = call(scripted_);
    if (!scripted_.no_scripts()) return outcome;
    plain_ = std::make_unique<TransactionSession>(scripted_.topology(), prefix_, scripted_.claim(),
                                                  *scripted_.no_scripts());
    static_cast<void>(plain_->set_command_started(command_started_));
  }
  return call(*plain_);
}

void FallbackSession::begin(bool enqueue, Instant deadline, Interrupt interrupt) {
  if (!plain_) scripted_.begin(enqueue, deadline, interrupt);
}

Result<Attempt> FallbackSession::attempt(bool enqueue, Instant deadline, Interrupt interrupt) {
  return with_fallback([&](auto& session) { return session.attempt(enqueue, deadline, interrupt); });
}

Result<Wake> FallbackSession::wait_for_change(Instant until, Interrupt interrupt) {
  return with_fallback([&](auto& session) { return session.wait_for_change(until, interrupt); });
}

void FallbackSession::cancel(const WaitEnd& end, Instant deadline) {
  with_fallback([&](auto& session) { return session.cancel(end, deadline), true; });
}

Result<Renewal> FallbackSession::check(Extend extend, Instant deadline, Interrupt interrupt) {
  return with_fallback([&](auto& session) { return session.check(extend, deadline, interrupt); });
}

Result<ReleaseResult> FallbackSession::release(const HoldEnd& end, Instant deadline, Interrupt interrupt) {
  return with_fallback([&](auto& session) { return session.release(end, deadline, interrupt); });
}

Status FallbackSession::set_command_started(bool started) {
  command_started_ = started;
  return with_fallback([&](auto& session) { return session.set_command_started(started); });
}

}  // namespace klock::redis
