// SPDX-License-Identifier: MIT
#include "store/redis/session/fallback_session.hpp"

namespace klock::redis {

// A call that finds out that scripts are forbidden has done nothing.
template <class Call>
auto FallbackSession::with_fallback(const Call& call) {
  if (!plain_) {
    auto outcome = call(scripted_);
    if (!scripted_.no_scripts()) return outcome;
    plain_ =
        std::make_unique<TransactionSession>(topology_, prefix_, scripted_.claim(), *scripted_.no_scripts());
    static_cast<void>(plain_->count_min_hold(min_hold_counts_));
    plain_->explain_end(end_kind_, end_reason_);
    plain_->set_result(result_);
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

void FallbackSession::withdraw(Instant deadline) {
  with_fallback([&](auto& session) { return session.withdraw(deadline), true; });
}

Result<Renewal> FallbackSession::renew(Instant deadline, Interrupt interrupt) {
  return with_fallback([&](auto& session) { return session.renew(deadline, interrupt); });
}

Result<Renewal> FallbackSession::confirm(Instant deadline, Interrupt interrupt) {
  return with_fallback([&](auto& session) { return session.confirm(deadline, interrupt); });
}

Result<Released> FallbackSession::release(Instant deadline, Interrupt interrupt) {
  return with_fallback([&](auto& session) { return session.release(deadline, interrupt); });
}

Result<Released> FallbackSession::complete(Instant deadline, Interrupt interrupt) {
  return with_fallback([&](auto& session) { return session.complete(deadline, interrupt); });
}

Status FallbackSession::count_min_hold(bool counts) {
  min_hold_counts_ = counts;
  return with_fallback([&](auto& session) { return session.count_min_hold(counts); });
}

void FallbackSession::explain_end(EventKind kind, std::string reason) {
  end_kind_ = kind;
  end_reason_ = std::move(reason);
  with_fallback([&](auto& session) { return session.explain_end(kind, end_reason_), true; });
}

void FallbackSession::set_result(RunResult result) {
  result_ = result;
  with_fallback([&](auto& session) { return session.set_result(result), true; });
}

void FallbackSession::note_lost(const std::string& reason) {
  with_fallback([&](auto& session) { return session.note_lost(reason), true; });
}

}  // namespace klock::redis
