// SPDX-License-Identifier: MIT
#include "store/redis/session/script_session.hpp"

#include "lease/lease_times.hpp"
#include "store/redis/schema/scripts.hpp"
#include "store/redis/session/session_support.hpp"
#include "store/redis/session/unanswered_release.hpp"
#include "util/text/number.hpp"

#include <algorithm>
#include <tuple>

namespace klock::redis {
namespace {

constexpr auto k_slack = Milliseconds(5);  // a poll comes this long after the expiry that it waits for
constexpr auto k_step = Milliseconds(20);  // the gap between successive waiters' polls after an expiry
constexpr auto k_longest_step = Milliseconds(500);
// How often the first waiter polls another program's lock, whose release sends us no message.
constexpr auto k_foreign_poll = Milliseconds(100);
// A waiter that no message tells when to poll waits at most this long for each waiter ahead, as those may be
// frozen.
constexpr auto k_frozen_step = Milliseconds(1000);
// scripts/wake.lua tells this many waiters when to poll.
constexpr std::size_t k_called = 32;
// The first waiter's poll interval when no message can wake it. Later waiters take two or three times as
// long.
constexpr auto k_own_poll = Milliseconds(250);
// A holder waits this long before it subscribes, unless it is a keeper.
constexpr auto k_quiet_start = Milliseconds(1000);
constexpr auto k_longest_sleep = Milliseconds(15000);
// A waiter's entry lasts at least this long, so that it outlives a reconnection.
constexpr auto k_shortest_life = Milliseconds(30000);
constexpr std::string_view k_confirm_only = "0";
constexpr int k_tries_to_shorten = 3;  // a lease whose end keeps changing stays longer, which is safe
constexpr auto k_shortest_watch = Milliseconds(500);
constexpr auto k_release_try = Milliseconds(10000);
constexpr auto k_tidy_time = Milliseconds(1000);
constexpr auto k_undo_time = Milliseconds(500);
constexpr auto k_replica_time = Milliseconds(1000);  // the longest wait for Claim::wait_replicas

// How long a waiter's entry lasts. has_answered() in scripts/queue.lua repeats this formula, to compute when
// a waiter last polled.
Milliseconds waiter_life(Duration ttl) {
  return std::max<Milliseconds>(k_shortest_life, whole(ttl)) + whole(ttl) + Milliseconds(1000);
}

// A time from the server may be any number, and must not overflow an Instant.
Milliseconds bounded(Milliseconds time) {
  return std::clamp<Milliseconds>(time, {}, std::chrono::days(1));
}

std::string_view flag(bool is_set) {
  return is_set ? Flag::yes : Flag::no;
}

}  // namespace

ScriptSession::ScriptSession(const Topology& topology, const std::string& prefix, Claim claim,
                             const IdleConnections& idle, std::shared_ptr<ScriptPipeline> pipeline)
    : claim_(std::move(claim)),
      keys_(claim_.lock.key, prefix, group_of(claim_.lock.name, claim_.group)),
      once_key_(claim_.once ? keys_.once_key(claim_.once->key) : std::string()),
      mode_(mode_text(claim_.mode, claim_.slots)),
      details_(details_json(claim_.lock, claim_.who, false, claim_.ttl)),
      ttl_(text(whole(claim_.ttl))),
      waiter_life_(text(waiter_life(claim_.ttl))),
      max_waiters_(claim_.max_waiters ? std::to_string(*claim_.max_waiters) : std::string()),
      token_(claim_.token.value),
      hold_mode_(mode_),
      keep_(claim_.once ? text(whole(claim_.once->keep)) : "0"),
      allows_eviction_(allows_eviction(topology)),
      always_probes_(role_check(topology, claim_).has_value()),
      pipeline_(std::move(pipeline)),
      client_(topology, keys_.key, keys_.channel(claim_.token.id()), role_check(topology, claim_), idle) {}

ScriptCall ScriptSession::acquire_call(std::string_view how) {
  const bool probe = always_probes_ || how != How::no_wait;
  revoked_ = last_unanswered_release(claim_);
  // A broken connection alerts the holder too, and the wait loop leaves it the shorter time that it then
  // needs.
  const bool was_queued = client_.connected() && BootClock::now() < reclaim_end_;
  std::vector<std::string_view> ancestors;
  for (const Token& ancestor : claim_.ancestors) ancestors.push_back(ancestor.value);
  const scripts::Acquire arguments{.token = claim_.token.value,
                                   .ttl = ttl_,
                                   .how = probe ? how : How::unprobed,
                                   .number = number_,
                                   .polls = flag(!client_.can_listen()),
                                   .mode = mode_,
                                   .waiter_life = waiter_life_,
                                   .details = details_,
                                   .max_waiters = max_waiters_,
                                   .state = entry_state(claim_),
                                   .revoked = revoked_,
                                   .job = job_start_,
                                   .was_queued = flag(was_queued),
                                   .passes_queue = flag(claim_.passes_queue && !claim_.downgrades),
                                   .downgrades = flag(claim_.downgrades),
                                   .ignores_pause = flag(claim_.ignores_pause),
                                   .is_item = flag(claim_.is_item),
                                   .allows_eviction = flag(allows_eviction_),
                                   .ancestors = ancestors};
  const bool skips = claim_.once && !claim_.once->replaces;
  ScriptCall call = script_call(arguments, keys_.own(skips ? once_key_ : std::string_view()), keys_.common());
  call.subscribe = how == How::enqueue;
  call.probe = probe;
  call.logs = true;
  call.may_await_replicas = claim_.wait_replicas > 0;
  tried_ = true;
  return call;
}

void ScriptSession::begin(bool enqueue, Instant deadline, Interrupt interrupt) {
  begun_ = enqueue ? How::enqueue : How::no_wait;
  if (claim_.is_item && pipeline_)
    client_.queue(pipeline_, acquire_call(*begun_), claim_.wait_replicas);
  else
    client_.begin(acquire_call(*begun_), deadline, interrupt);
}

Result<Attempt> ScriptSession::attempt(bool enqueue, Instant deadline, Interrupt interrupt) {
  if (std::exchange(granted_, false)) {
    auto claimed = take(How::claim, deadline, interrupt);
    // Busy means that we claimed the grant too late. We try again below, and our number keeps our place.
    if (!claimed || !std::holds_alternative<Busy>(*claimed)) return claimed;
  }
  return take(enqueue ? How::enqueue : How::no_wait, deadline, interrupt);
}

Result<Attempt> ScriptSession::take(std::string_view how, Instant deadline, Interrupt interrupt) {
  if (begun_ && *begun_ != how) client_.drop_begun();
  begun_.reset();
  poll_at_ = k_never;
  needs_cancel_ = true;
  for (;;) {
    const bool is_first = std::exchange(is_first_attempt_, false);
    const bool could_listen = client_.can_listen();
    Io<Reply> answer = client_.call(acquire_call(how), deadline, interrupt);
    if (!answer) {
      // A server that failed the login or the probe may have run the script all the same, so undo it. The
      // undo is logged, except for a vote.
      silent_ = how == How::vote;
      if (answer.error().cause == Cause::login)
        try_release({}, std::min(deadline, BootClock::now() + k_undo_time));
      silent_ = false;
      return outcome_of<Attempt>(std::move(answer).error(), Interrupted{});
    }
    KLOCK_TRY(reply, parse_acquire_reply(*answer, claim_, client_.sent_at()));
    if (std::holds_alternative<ProbeReply>(reply) && !std::exchange(always_probes_, true)) continue;
    if (std::holds_alternative<Attempt>(reply)) needs_cancel_ = !is_first || client_.sent_again();
    const bool said_we_listen =
        std::holds_alternative<BusyReply>(reply) && how == How::enqueue && could_listen;
    KLOCK_TRY(attempt, on_reply(std::move(reply), how));
    if (claim_.wait_replicas > 0 && attempt && std::holds_alternative<Lease>(*attempt) && !has_joined() &&
        !client_.was_pipelined())
      if (auto enough = check_replicas(deadline, interrupt); !enough)
        return outcome_of<Attempt>(std::move(enough).error(), Interrupted{});
    // If we have just learnt that we may not subscribe, our entry in the queue wrongly says that we listen.
    // Run the script again to correct the entry.
    if (attempt && !(said_we_listen && !client_.can_listen())) return *std::move(attempt);
    if (!attempt && BootClock::now() >= deadline) return Unexpected(timeout_fault().error.error);
  }
}

// Waits, for k_replica_time at most, until Claim::wait_replicas replicas have the hold, and releases the hold
// if too few do. WAIT covers what this connection has written: the new hold, or its renewal if the hold was
// ours already.
Io<void> ScriptSession::check_replicas(Instant deadline, Interrupt interrupt) {
  const Milliseconds limit = std::min(k_replica_time, whole(claim_.ttl) / 3);
  const Instant until = std::max(deadline, BootClock::now() + limit + k_undo_time);
  auto have = client_.await_replicas(claim_.wait_replicas, limit, until, interrupt);
  if (have && *have >= static_cast<std::int64_t>(claim_.wait_replicas)) return {};
  try_release({EventKind::gave_up, "too few replicas have it"}, BootClock::now() + k_undo_time);
  if (!have) return Unexpected<Fault>(std::move(have).error());
  return fault(Cause::final, ErrorKind::unsafe,
               "only " + std::to_string(*have) + " of " + std::to_string(claim_.wait_replicas) +
                   " replicas have the lock; it is released again",
               "are they running and in sync? --wait-replicas asks for them");
}

// nullopt: the reply took so long that too little of the lease is left to start a command. The caller then
// runs the script again, which renews the lease.
Result<std::optional<Attempt>> ScriptSession::on_reply(AcquireReply reply, std::string_view how) {
  if (auto* const hold = std::get_if<HoldReply>(&reply)) {
    Lease& lease = hold->lease;
    lease.acquired_at = BootClock::now();
    holding_ = true;
    fence_ = std::to_string(lease.fence);
    if (lease.joined) std::tie(token_, hold_mode_) = std::tie(hold->token, hold->mode);
    if (lease.deadline <= lease.acquired_at + (lease.joined ? Duration::zero() : claim_.ttl / 2))
      return std::nullopt;
    return Attempt(std::move(lease));
  }
  if (auto* const taken = std::get_if<BusyReply>(&reply)) return Attempt(busy(std::move(*taken), how));
  if (std::holds_alternative<ForgottenReply>(reply)) return Attempt(leave_time_to_reclaim());
  if (auto* const attempt = std::get_if<Attempt>(&reply)) return std::move(*attempt);
  return unknown_reply();  // The server asks for a probe that it has got.
}

Busy ScriptSession::busy(BusyReply reply, std::string_view how) {
  holding_ = false;
  Busy result{.cooldown = reply.occupant.holder.cooldown, .ahead = reply.ahead, .full = reply.is_full};
  result.holder = std::move(reply.occupant.holder);
  if (how == How::enqueue && !result.full) number_ = reply.number;
  reclaim_end_ = claim_.reclaim && how == How::enqueue && !result.full ? k_never : Instant();
  result.retry_at = when_to_poll(result, reply.occupant.lacks_pubsub, reply.wait);
  if (reply.answer_due > Milliseconds())
    result.retry_at = std::min(result.retry_at, BootClock::now() + bounded(reply.answer_due) + k_slack);
  if (!client_.can_listen()) result.why_polling = "the server does not let us subscribe";
  return result;
}

// The holder learns of a FLUSHDB only at its next renewal.
Busy ScriptSession::leave_time_to_reclaim() {
  const Instant now = BootClock::now();
  reclaim_end_ = std::min(reclaim_end_, now + renewal_interval(claim_.ttl) + time_to_reconnect(claim_.ttl));
  return {.retry_at = now + k_own_poll, .reclaim_end = reclaim_end_};
}

Instant ScriptSession::when_to_poll(const Busy& busy, bool lacks_pubsub, Milliseconds free_in) const {
  const Instant now = BootClock::now();
  if (free_in == Milliseconds()) return now + Milliseconds(2);
  const bool head = busy.ahead == 0;
  // Each poll refreshes our entry in the queue, and only a poll shows that the server has forgotten the
  // queue.
  Milliseconds wait = k_longest_sleep;
  if (free_in > Milliseconds()) {
    const auto step =
        head ? k_slack
             : std::min<Milliseconds>(k_step * static_cast<int>(std::min<std::size_t>(busy.ahead, 100) + 1),
                                      k_longest_step);
    wait = std::min(wait, bounded(free_in) + step);
  }
  if (client_.may_change())
    wait = std::min(wait, std::max(whole(renewal_interval(claim_.ttl)), k_shortest_watch));
  if (busy.holder->foreign || busy.ahead > k_called) {
    const int ahead = static_cast<int>(std::min<std::size_t>(busy.ahead, 86'400));
    wait = std::min<Milliseconds>(wait, head ? k_foreign_poll : k_frozen_step * ahead);
  }
  if (!client_.can_listen() || lacks_pubsub)
    wait =
        std::min<Milliseconds>(wait, k_own_poll * static_cast<int>(std::min<std::size_t>(busy.ahead, 2) + 1));
  return now + wait;
}

Result<Wake> ScriptSession::wait_for_change(Instant until, Interrupt interrupt) {
  if (holding_) return await_as_holder(until, interrupt);
  if (granted_) return Wake::changed;
  return listen(until, interrupt);
}

Result<Wake> ScriptSession::await_as_holder(Instant until, Interrupt interrupt) {
  if (client_.connected() && !client_.subscribed() && client_.can_listen()) {
    // A hold for a shell script may be released at any time, so its keeper subscribes at once. Other holders
    // wait first, because a short hold is not worth a subscription.
    const Duration quiet_start = claim_.for_script ? Duration::zero() : Duration(k_quiet_start);
    const Instant quiet = std::min(until, BootClock::now() + quiet_start);
    KLOCK_TRY(wake, watch_connection(quiet, interrupt));
    if (wake != Wake::timeout || quiet == until) return wake;
    if (auto sent = client_.subscribe(until, interrupt); !sent)
      return outcome_of<Wake>(std::move(sent).error(), Wake::interrupted);
  }
  return listen(until, interrupt);
}

// Waits without a subscription. No message can come, but the wait ends if the connection closes.
Result<Wake> ScriptSession::watch_connection(Instant until, Interrupt interrupt) {
  if (!client_.connected()) {
    const bool interrupted = !sleep_until(until, interrupt);
    return interrupted ? Wake::interrupted : Wake::timeout;
  }
  auto message = client_.next_message(until, interrupt);
  if (message) return Wake::changed;
  if (message.error().cause == Cause::timeout) return Wake::timeout;
  return outcome_of<Wake>(std::move(message).error(), Wake::interrupted);
}

Result<Wake> ScriptSession::listen(Instant until, Interrupt interrupt) {
  for (;;) {
    const Instant bound = std::min(until, poll_at_);
    if (!client_.listening()) {
      KLOCK_TRY(wake, watch_connection(bound, interrupt));
      return wake == Wake::timeout && bound < until ? Wake::changed : wake;
    }
    auto message = client_.next_message(bound, interrupt);
    if (!message) {
      const Cause cause = message.error().cause;
      if (cause == Cause::timeout) return bound < until ? Wake::changed : Wake::timeout;
      if (cause == Cause::no_permission) continue;
      return outcome_of<Wake>(std::move(message).error(), Wake::interrupted);
    }
    const std::string_view words = *message;
    if (words.starts_with("next ")) {
      const Milliseconds wait(leading_number<std::int64_t>(words.substr(5)));
      poll_at_ = std::min<Instant>(poll_at_, BootClock::now() + bounded(wait) + k_slack);
      continue;
    }
    granted_ = !holding_ && words == "grant";
    return Wake::changed;
  }
}

std::string_view ScriptSession::whose() const {
  return !tried_ && claim_.by_token ? Whose::other : Whose::own;
}

std::string_view ScriptSession::if_gone() const {
  if (one_of_several_ && !has_joined()) return adds_ ? IfGone::redlock_add : IfGone::redlock_report;
  return claim_.reclaim ? IfGone::reclaim : IfGone::report;
}

ScriptCall ScriptSession::renew_call(std::string_view ttl, std::string_view end_to_shorten) {
  if (!claim_.by_token) revoked_ = last_unanswered_release(claim_);
  // The guard of a dead invocation cannot tell a lost hold from one that it has released, or has never got.
  const bool is_inherited = pipeline_ && !tried_;
  const scripts::Renew arguments{.token = token_,
                                 .ttl = ttl,
                                 .fence = fence_,
                                 .if_gone = if_gone(),
                                 .mode = hold_mode_,
                                 .details = details_,
                                 .joiner = has_joined() ? claim_.token.value : std::string_view(),
                                 .state = entry_state(claim_),
                                 .whose = is_inherited ? Whose::other : whose(),
                                 .result = result_name(result_of(claim_, command_started_, false)),
                                 .revoked = revoked_,
                                 .end_to_shorten = end_to_shorten,
                                 .job = has_joined() ? std::string_view() : job_start_};
  ScriptCall call = script_call(arguments, keys_.own(), keys_.common());
  call.subscribe = client_.subscribed();
  call.patient = false;
  call.probe = true;
  return call;
}

void ScriptSession::queue_check(Extend extend) {
  client_.queue(pipeline_, renew_call(extend == Extend::yes ? std::string_view(ttl_) : k_confirm_only));
}

Result<Renewal> ScriptSession::check(Extend extend, Instant deadline, Interrupt interrupt) {
  const std::string_view ttl = extend == Extend::yes ? std::string_view(ttl_) : k_confirm_only;
  Io<Reply> answer = client_.call(renew_call(ttl), deadline, interrupt);
  // While a move splits the Cluster slot over two servers, hold_on.lua can confirm our hold from the lock's
  // key alone. It cannot tell why a hold is missing, so we try it and renew.lua in turn.
  for (Backoff pauses = store_pauses(); !answer && answer.error().cause == Cause::split;) {
    ScriptCall hold_on = script_call(scripts::HoldOn{.token = token_, .ttl = ttl}, {keys_.key});
    hold_on.patient = false;
    hold_on.probe = true;
    answer = client_.call(hold_on, deadline, interrupt);
    const Instant again = BootClock::now() + pauses.next();
    if (answer || answer.error().cause != Cause::split || again >= deadline) break;
    if (!sleep_until(again, interrupt)) return Renewal(Interrupted{});
    answer = client_.call(renew_call(ttl), deadline, interrupt);
  }
  for (int tries = 0; answer; ++tries) {
    KLOCK_TRY(reply, parse_renew_reply(*answer, keys_.key, Token{token_}.id(), client_.sent_at()));
    if (!std::holds_alternative<Renewed>(reply.renewal) && ttl != k_confirm_only) loss_told_ = true;
    if (reply.end_to_shorten.empty() || tries == k_tries_to_shorten) return std::move(reply.renewal);
    answer = client_.call(renew_call(ttl, reply.end_to_shorten), deadline, interrupt);
  }
  return outcome_of<Renewal>(std::move(answer).error(), Interrupted{});
}

// The call refers to texts that live only during `use`.
template <class Use>
auto ScriptSession::with_release_call(const HoldEnd& end, Instant begun, const Use& use) {
  const std::string mark =
      end.write_mark && claim_.once ? mark_json(claim_.who, claim_.once->is_fixed, end.note) : "";
  const std::string min_hold = command_started_ ? text(whole(claim_.min_hold)) : "0";
  const std::string sent = release_time(begun);
  const std::string job = job_argument(EventKind::released, claim_, end);
  const scripts::Release arguments{.token = claim_.token.value,
                                   .if_gone = silent_ ? IfGone::report : if_gone(),
                                   .mark = mark,
                                   .mark_life = keep_,
                                   .whose = has_joined() ? Whose::joined : whose(),
                                   .min_hold = min_hold,
                                   .event = silent_ ? std::string_view() : event_name(end.kind),
                                   .reason = end.reason,
                                   .fence = fence_,
                                   .mode = hold_mode_,
                                   .details = details_,
                                   .state = entry_state(claim_),
                                   .result = result_name(result_of(claim_, command_started_, end.succeeded)),
                                   .sent_at = sent,
                                   .job = job,
                                   .job_start = if_gone() != IfGone::report ? job_start_ : std::string_view(),
                                   .is_item = flag(claim_.is_item),
                                   .is_quiet = flag(end.is_quiet)};
  ScriptCall call = script_call(arguments, keys_.own(once_key_), keys_.common());
  if (claim_.job && end.kind == EventKind::released) call.time_to_log = claim_.job->time_to_record;
  return use(call);
}

void ScriptSession::queue_release(const HoldEnd& end) {
  release_queued_ = BootClock::now();
  with_release_call(end, *release_queued_,
                    [this](const ScriptCall& call) { client_.queue(pipeline_, call); });
}

Io<ReleaseResult> ScriptSession::release_once(const HoldEnd& end, Instant deadline, Interrupt interrupt) {
  const bool retry = std::exchange(release_sent_, true);
  const Instant begun = std::exchange(release_queued_, std::nullopt).value_or(BootClock::now());
  // If another server can take over, limit this try: a frozen master never answers, and a long lease must not
  // delay the search for its successor.
  const Instant until =
      client_.may_change() ? std::min(deadline, BootClock::now() + k_release_try) : deadline;
  Io<Reply> answer = with_release_call(
      end, begun, [&](const ScriptCall& call) { return client_.call_in_order(call, until, interrupt); });
  // An item never asks for its lock again with the same token.
  if (!claim_.is_item && client_.sent_at() >= begun && (!answer || client_.sent_again()))
    note_unanswered_release(claim_, begun);
  KLOCK_CHECK(answer);
  auto [result, is_asked, is_unlogged, untidy] = parse_release_reply(*answer);
  if (is_asked) {
    const auto stands = [&]() -> Io<bool> {
      KLOCK_TRY(state, client_.call(renew_call(k_confirm_only), deadline, interrupt));
      const auto reply = parse_renew_reply(state, keys_.key, {}, client_.sent_at());
      return reply && std::holds_alternative<Renewed>(reply->renewal);
    };
    return await_end(stands, deadline, interrupt);
  }
  JobRecords{client_, keys_.jobs, std::min(deadline, BootClock::now() + k_tidy_time), interrupt}.tidy(untidy);
  if (result.status == Released::done) return result;
  // If the release was sent twice, the first copy may have ended the hold. So a missing hold means a loss
  // only after a single try.
  result.is_assumed = retry || client_.sent_again();
  if (result.is_assumed) result.status = Released::done;
  is_loss_unlogged_ = !result.is_assumed && is_unlogged;
  return result;
}

Result<ReleaseResult> ScriptSession::release(const HoldEnd& end, Instant deadline, Interrupt interrupt) {
  if (end.kind == EventKind::lost && !release_queued_) {
    // A renewal may have logged the loss already. The loss of a joined hold is logged by its holder.
    if ((!loss_told_ || one_of_several_) && !has_joined()) try_release(end, deadline);
    return ReleaseResult{Released::gone};
  }
  const bool logs_loss = holding_ && end.kind != EventKind::lost && !loss_told_ && !one_of_several_ &&
                         !has_joined() && !claim_.by_token;
  holding_ = granted_ = is_loss_unlogged_ = false;
  auto released = release_with_retry([&] { return release_once(end, deadline, interrupt); },
                                     release_queued_ ? Instant() : deadline, interrupt);
  if (released && released->status != Released::interrupted) release_sent_ = false;
  if (logs_loss && is_loss_unlogged_)
    try_release({EventKind::lost, "the hold was gone at its release"},
                std::min(deadline, BootClock::now() + k_release_try));
  return released;
}

Status ScriptSession::set_command_started(bool started) {
  command_started_ = started;
  return {};
}

void ScriptSession::cancel(const WaitEnd& end, Instant deadline) {
  if (needs_cancel_) try_release({end.kind, end.reason}, deadline);
}

// Tries the release once, and ignores the outcome. release.lua also takes a waiter out of the queue.
void ScriptSession::try_release(const HoldEnd& end, Instant deadline) {
  holding_ = granted_ = false;
  reclaim_end_ = {};
  static_cast<void>(release_once(end, deadline, Interrupt{}));
  release_sent_ = false;
}

}  // namespace klock::redis
