// SPDX-License-Identifier: MIT
// The part of ScriptSession that votes in a Redlock.
#include "store/redis/schema/scripts.hpp"
#include "store/redis/session/script_session.hpp"

namespace klock::redis {

Result<Attempt> ScriptSession::vote(Instant deadline, Interrupt interrupt) {
  one_of_several_ = true;
  return take(How::vote, deadline, interrupt);
}

void ScriptSession::assume_hold(std::uint64_t fence, bool adds) {
  one_of_several_ = tried_ = holding_ = true;
  fence_ = std::to_string(fence);
  adds_ = adds;
}

Result<bool> ScriptSession::settle(std::uint64_t fence, Milliseconds waited, Instant deadline,
                                   Interrupt interrupt) {
  if (has_joined()) {
    // This server still has an ancestor's hold that the majority no longer has.
    KLOCK_CHECK(return_vote(deadline, interrupt));
    return false;
  }
  assume_hold(fence, false);
  const std::string time = std::to_string(waited.count());
  const scripts::Settle arguments{
      .token = token_, .fence = fence_, .waited = time, .ttl = ttl_, .job = job_start_};
  const ScriptCall call = script_call(arguments, keys_.own(), keys_.common());
  return plain(client_.call(call, deadline, interrupt)).transform(is_settled);
}

Result<Released> ScriptSession::return_vote(Instant deadline, Interrupt interrupt) {
  silent_ = true;
  auto released = release({}, deadline, interrupt);
  silent_ = false;
  release_sent_ = false;  // reset even without an answer: the next release belongs to another vote
  token_ = claim_.token.value;
  hold_mode_ = mode_;
  return std::move(released).transform([](const ReleaseResult& result) { return result.status; });
}

Status ScriptSession::note(EventKind kind, const std::string& reason, Milliseconds waited, Instant deadline,
                           Interrupt interrupt) {
  const std::string id = claim_.token.id();
  const std::string time = std::to_string(waited.count());
  const scripts::Note arguments{.id = id,
                                .event = event_name(kind),
                                .mode = mode_,
                                .details = details_,
                                .reason = reason,
                                .unstopped = "",
                                .waited = time};
  KLOCK_CHECK(plain(client_.call(script_call(arguments, keys_.own(), keys_.common()), deadline, interrupt)));
  return {};
}

}  // namespace klock::redis
