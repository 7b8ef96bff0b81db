// SPDX-License-Identifier: MIT
// The part of TransactionSession that decides what is logged.
#include "lease/event.hpp"
#include "store/redis/session/session_support.hpp"
#include "store/redis/session/transaction_session.hpp"
#include "util/text/number.hpp"

#include <algorithm>
#include <utility>

namespace klock::redis {
namespace {

Milliseconds time_since(const std::optional<Instant>& then) {
  return then ? std::chrono::floor<Milliseconds>(BootClock::now() - *then) : Milliseconds(0);
}

}  // namespace

Event TransactionSession::event(EventKind kind) const {
  Event event = event_of(kind, claim_);
  event.fence = leading_number<std::uint64_t>(fence_);
  return event;
}

// Logs the start of a hold. `kind` is acquired, which is logged only once for a hold, or reclaimed.
void TransactionSession::log_start(EventKind kind, Interrupt interrupt) {
  Event start = event(kind);
  start.ttl = whole(claim_.ttl);
  if (kind == EventKind::acquired) {
    if (held_since_) return;
    start.waited = time_since(std::exchange(waiting_since_, std::nullopt));
    held_since_ = BootClock::now();
  }
  log_.write(start, interrupt);
}

void TransactionSession::log_no_lock(EventKind kind, Interrupt interrupt) {
  Event end = event(kind);
  end.waited = time_since(std::exchange(waiting_since_, std::nullopt));
  if (kind != EventKind::skipped) end.reason = end_.reason;
  log_.write(end, interrupt);
}

// Logs the end of our hold. `seen` is the state of the lock just before our release changed it.
void TransactionSession::log_release(const Seen& seen) {
  const auto stop = stop_request(seen);
  const bool forced = stop && !stop->released;
  Event end = event(lost_ ? EventKind::lost : forced ? EventKind::forced : EventKind::released);
  end.reason = forced && !lost_ ? stop->reason : end_.reason;
  if (forced) end.by = stop->by;
  end.result = counted_result(result(), end.kind);
  end.found_done = end_.found_done;
  if (seen.entry) {
    end.who = parse_details(seen.entry->details).who;
    end.fence = leading_number<std::uint64_t>(seen.entry->fence);
    end.held = Milliseconds(std::max<std::int64_t>(seen.now_us / 1000 - seen.entry->since_ms, 0));
    end.unrenewed = seen.entry->state == HoldState::detached;
  }
  held_since_.reset();
  end.result_only = seen.entry && seen.joined_until > 0;
  log_.write(end, {});
  if (end.result_only)
    log_.extend(end, Milliseconds(seen.joined_until - seen.now_us / 1000), HoldState::left, {});
}

// Logs the loss of a hold that this session has acquired, unless its end is logged already. Nothing is logged
// either if the hold has a stop request, because whoever removes a hold by force logs the removal. If our
// lease is over and somebody has acquired the lock since, that client may have logged the expiry, so the loss
// is logged only if the hold is still open.
void TransactionSession::log_loss(const Seen& seen, const std::string& reason) {
  const std::optional<Instant> since = std::exchange(held_since_, std::nullopt);
  if (!since || !seen.request.empty()) return;
  Event end = event(EventKind::lost);
  end.held = time_since(since);
  end.reason = reason;
  end.result = counted_result(result(), end.kind);
  log_.write(end, {}, !is_newest(seen) && time_since(confirmed_at_) >= claim_.ttl);
}

}  // namespace klock::redis
