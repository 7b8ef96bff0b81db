// SPDX-License-Identifier: MIT
#include "store/redlock/redlock_session.hpp"

#include "config/values/duration.hpp"
#include "store/redis/session/session_support.hpp"
#include "store/redis/wire/connection.hpp"
#include "util/random.hpp"

#include <algorithm>

namespace klock::redlock {
namespace {

// The bounds of the time limit for one server's answer.
constexpr Duration k_shortest_time = Milliseconds(50);
constexpr Duration k_longest_time = Milliseconds(2000);
// The first and the longest pause between a waiter's attempts.
constexpr Duration k_first_pause = Milliseconds(40);
constexpr Duration k_longest_pause = Milliseconds(320);
constexpr int k_tries_when_split = 4;
constexpr int k_most_crowding = 8;
// If a round of voting uses up `server_time_`, enough_votes() stops waiting for the servers that did not vote
// in it. It does so for this many times `server_time_`.
constexpr int k_silent_rounds = 16;
// How long we still wait for slow servers after Enough::nearly.
constexpr Duration k_grace = Milliseconds(100);
// A new hold that some servers lack is renewed early twice: the first renewal finds out which servers lack
// the hold, and the second gives it to them.
constexpr int k_early_renewals = 2;
constexpr Duration k_longest_before_early = Milliseconds(1000);

std::vector<std::unique_ptr<redis::ScriptSession>> sessions_of(const RedlockUrl& url,
                                                               const std::string& prefix,
                                                               const Claim& claim) {
  // No server may restore a missing record by itself: the majority decides that.
  Claim part = claim;
  part.reclaim = false;
  std::vector<std::unique_ptr<redis::ScriptSession>> sessions;
  for (const RedisUrl& server : url.servers)
    sessions.push_back(std::make_unique<redis::ScriptSession>(server, prefix, part));
  for (const auto& session : sessions) session->expect_no_second_try();
  return sessions;
}

std::vector<std::string> names_of(const RedlockUrl& url) {
  std::vector<std::string> names;
  for (const RedisUrl& server : url.servers) names.push_back(redis::describe_endpoint(server));
  return names;
}

template <class Answer>
std::vector<bool> has_answered(const Answers<Answer>& answers) {
  std::vector<bool> answered;
  for (const auto& answer : answers) answered.push_back(answer.has_value());
  return answered;
}

bool contains(const std::vector<bool>& all, bool one) {
  return std::find(all.begin(), all.end(), one) != all.end();
}

// A random duration between 0.5 and 1.5 times `pause`.
Duration with_jitter(Duration pause) {
  return pause / 2 +
         Duration(static_cast<Duration::rep>(random_below(static_cast<std::uint64_t>(pause.count()))));
}

}  // namespace

RedlockSession::RedlockSession(const RedlockUrl& url, const std::string& prefix, Claim claim)
    : claim_(std::move(claim)),
      names_(names_of(url)),
      server_time_(std::clamp<Duration>(claim_.ttl / 4, k_shortest_time, k_longest_time)),
      servers_(sessions_of(url, prefix, claim_)),
      ours_(names_.size()),
      unheard_(names_.size()),
      silent_until_(names_.size()),
      lacking_(names_.size()),
      pauses_(k_first_pause, k_longest_pause) {}

Result<Attempt> RedlockSession::attempt(bool enqueue, Instant deadline, Interrupt interrupt) {
  for (int tries = 1;; ++tries) {
    auto outcome = try_once(deadline, interrupt);
    if (!outcome) return Unexpected(std::move(outcome).error());
    if (*outcome) return **std::move(outcome);
    const Instant again = BootClock::now() + with_jitter(k_first_pause * tries / 2);
    // A rival without a fence has only collected votes, and does not hold the lock yet. If a server is down,
    // that rival may be giving its votes back just as we are, so another try is worthwhile.
    const bool is_taken = holder_ && !holder_->is_unconfirmed();
    crowding_ = std::clamp(is_taken ? crowding_ / 2 : crowding_ * 2, 1, k_most_crowding);
    // A waiter tries again anyway, and quick tries of many waiters would only collide again.
    if (is_taken || (enqueue && waiting_since_) || tries == k_tries_when_split || again >= deadline)
      return busy(enqueue, deadline);
    if (!sleep_until(again, interrupt)) return Attempt(Interrupted{});
  }
}

// Once a majority has answered, do not wait for servers that were silent recently. A client keeps its votes
// while it waits. If all clients always waited, each would occupy a few servers, and none would ever get a
// majority.
Enough RedlockSession::enough_votes(const Answers<Attempt>& votes) const {
  const Enough enough = enough_of(votes);
  if (enough != Enough::no || !is_quorate(votes)) return enough;
  for (std::size_t i = 0; i < votes.size(); ++i)
    if (!votes[i] && BootClock::now() >= silent_until_[i]) return Enough::no;
  return Enough::yes;
}

void RedlockSession::remember_silent(const Answers<Attempt>& votes) {
  for (std::size_t i = 0; i < votes.size(); ++i)
    if (!votes[i] || !*votes[i]) silent_until_[i] = BootClock::now() + k_silent_rounds * server_time_;
}

RedlockSession::Try RedlockSession::try_once(Instant deadline, Interrupt interrupt) {
  servers_.interrupt();
  asked_ = true;
  const Instant sent = BootClock::now();
  const Instant until = std::min(deadline, sent + server_time_);
  bool interrupted = false;
  const auto votes =
      servers_.ask<Attempt>([until](redis::ScriptSession& session, std::size_t,
                                    Interrupt over) { return session.vote(until, over); },
                            [this](const Answers<Attempt>& some) { return enough_votes(some); },
                            {until, k_grace}, interrupt, interrupted);
  if (BootClock::now() >= sent + server_time_) remember_silent(votes);
  for (std::size_t i = 0; i < votes.size(); ++i) {
    ours_[i] = votes[i] && *votes[i] && std::holds_alternative<Lease>(**votes[i]);
    unheard_[i] = !votes[i];
    fence_restarted_ |= ours_[i] && std::get<Lease>(**votes[i]).fence_restarted;
  }
  if (interrupted) return Attempt(Interrupted{});
  const Election election = elect(votes);
  if (election.joined.is_carried()) return Attempt(joined(votes, election));
  if (election.held.is_carried()) return settle(election, sent, interrupt);
  return_votes(deadline);
  if (!election.held.is_quorate()) {
    auto none = no_quorum_of(names_, votes);
    // Some server has answered that the lock is busy. Do not report an outage then, or a fallback
    // (--if-unavailable) could run beside that holder.
    if (election.held.no > 0 && none.error.kind == ErrorKind::unreachable)
      none.error.kind = ErrorKind::not_ready;
    return none;
  }
  if (election.pause) {
    log_event(EventKind::timed_out, k_paused_reason, deadline);
    waiting_since_.reset();
    return Attempt(Busy{.pause = election.pause});
  }
  holder_ = election.is_split() ? std::nullopt : election.holder;
  cooldown_ = election.cooldown;
  return std::nullopt;
}

// Completes an attempt that has won a majority. A majority must store the fence before anything runs, so that
// the next holder gets a greater fence.
RedlockSession::Try RedlockSession::settle(const Election& election, Instant sent, Interrupt interrupt) {
  Lease lease{BootClock::now(), lease_deadline(sent, claim_.ttl), holding_ ? fence_ : election.fence};
  lease.fence_restarted = fence_restarted_;
  const Instant until = std::min(lease.deadline, lease.acquired_at + server_time_);
  const auto is_done = [](bool done, std::size_t) { return done; };
  bool interrupted = false;
  const auto answers = servers_.ask<bool>(
      [fence = lease.fence, time = waited(), until](redis::ScriptSession& session, std::size_t,
                                                    Interrupt over) {
        return session.settle(fence, time, until, over);
      },
      [&](const Answers<bool>& some) { return count(some, is_done).is_decided() ? Enough::yes : Enough::no; },
      {until}, interrupt, interrupted);
  if (interrupted) return Attempt(Interrupted{});
  const Ballot settled = count(answers, is_done);
  if (settled.is_carried() && BootClock::now() + claim_.ttl / 3 < lease.deadline) {
    holding_ = true;
    fence_ = lease.fence;
    lacking_.assign(names_.size(), false);
    early_renewals_ = contains(ours_, false) ? k_early_renewals : 0;
    waiting_since_.reset();
    return Attempt(lease);
  }
  return_votes(until);
  holder_.reset();
  if (settled.is_quorate()) return std::nullopt;
  return no_quorum_of(names_, answers);
}

Lease RedlockSession::joined(const Answers<Attempt>& votes, const Election& election) {
  holding_ = joined_ = true;
  waiting_since_.reset();
  // On a server that lacked the ancestor's record, our vote has created a record of our own. Take those votes
  // back.
  for (std::size_t i = 0; i < votes.size(); ++i) ours_[i] = ours_[i] && std::get<Lease>(**votes[i]).joined;
  bool interrupted = false;
  const Instant until = BootClock::now() + server_time_;
  servers_.ask<Released>(
      [ours = ours_, until](redis::ScriptSession& session, std::size_t i, Interrupt over)
          -> Result<Released> { return ours[i] ? Released::gone : session.return_vote(until, over); },
      [](const auto&) { return Enough::yes; }, {until, {}, true}, Interrupt{}, interrupted);
  return Lease{BootClock::now(), *election.joined_until, election.fence, true, election.joined_id};
}

Result<Attempt> RedlockSession::busy(bool enqueue, Instant deadline) {
  Busy result;
  result.holder = holder_;
  result.cooldown = cooldown_;
  result.retry_at = BootClock::now() + with_jitter(pauses_.next() * crowding_);
  if (!enqueue) {
    log_event(EventKind::timed_out, {}, deadline);
    waiting_since_.reset();
  } else if (!waiting_since_) {
    log_event(EventKind::waiting, {}, deadline);
    waiting_since_ = BootClock::now();
  }
  return Attempt(std::move(result));
}

Result<Wake> RedlockSession::wait_for_change(Instant until, Interrupt interrupt) {
  if (!holding_) {
    const bool interrupted = !sleep_until(until, interrupt);
    return interrupted ? Wake::interrupted : Wake::timeout;
  }
  // The caller renews after this wait, however it ends. So ending the wait early causes an early renewal.
  const Instant early = BootClock::now() + std::min(claim_.ttl / 10, k_longest_before_early);
  const bool is_early = early_renewals_ > 0 && early < until;
  if (is_early) until = early;
  early_renewals_ = std::max(early_renewals_ - 1, 0);
  const auto is_change = [](Wake wake, std::size_t) { return wake == Wake::changed; };
  bool interrupted = false;
  const auto wakes = servers_.ask<Wake>(
      [until](redis::ScriptSession& session, std::size_t, Interrupt over) {
        return session.wait_for_change(until, over);
      },
      [&](const Answers<Wake>& answers) {
        const Ballot changed = count(answers, is_change);
        const bool few_are_left = changed.servers - changed.failed < quorum_of(changed.servers);
        return changed.yes > 0 || few_are_left ? Enough::yes : Enough::no;
      },
      {until}, interrupt, interrupted);
  servers_.interrupt();
  if (interrupted) return Wake::interrupted;
  const Ballot changed = count(wakes, is_change);
  if (changed.yes > 0) return Wake::changed;
  if (changed.servers - changed.failed < quorum_of(changed.servers)) return no_quorum_of(names_, wakes);
  return is_early ? Wake::changed : Wake::timeout;
}

// Gives back every vote that we may have, even on servers that have not answered. If we exited before telling
// such a server, its vote would stay for a whole lease. So this waits for each server that has voted for us,
// and then for k_grace more if a silent server may have done so.
Instant RedlockSession::return_votes(Instant deadline) {
  servers_.interrupt();
  const Instant until = std::min(deadline, BootClock::now() + server_time_);
  bool interrupted = false;
  servers_.ask<Released>([until](redis::ScriptSession& session, std::size_t,
                                 Interrupt over) { return session.return_vote(until, over); },
                         [this](const Answers<Released>& answers) {
                           for (std::size_t i = 0; i < answers.size(); ++i)
                             if (ours_[i] && !answers[i]) return Enough::no;
                           return with_all_of_ours(has_answered(answers));
                         },
                         {until, k_grace, true}, Interrupt{}, interrupted);
  ours_.assign(names_.size(), false);
  unheard_ = ours_;
  holding_ = joined_ = false;
  return until;
}

void RedlockSession::cancel(const WaitEnd& end, Instant deadline) {
  if (std::exchange(asked_, false)) return_votes(deadline);
  if (!waiting_since_) return;
  log_event(end.kind, end.reason, deadline);
  waiting_since_.reset();
}

std::optional<std::uint64_t> RedlockSession::settled_fence() const {
  return holding_ && !joined_ ? std::optional(fence_) : std::nullopt;
}

Milliseconds RedlockSession::waited() const {
  if (!waiting_since_) return Milliseconds(0);
  return std::chrono::floor<Milliseconds>(BootClock::now() - *waiting_since_);
}

// Writes an event to the servers' logs. Best effort.
void RedlockSession::log_event(EventKind kind, const std::string& reason, Instant deadline) {
  const Instant until = std::min(deadline, BootClock::now() + redis::k_log_time);
  bool interrupted = false;
  servers_.ask<bool>(
      [=, time = waited()](redis::ScriptSession& session, std::size_t, Interrupt over) {
        return answer_of(session.note(kind, reason, time, until, over));
      },
      [](const Answers<bool>& answers) { return is_quorate(answers) ? Enough::yes : Enough::no; }, {until},
      Interrupt{}, interrupted);
}

Result<Renewal> RedlockSession::check(Extend extend, Instant deadline, Interrupt interrupt) {
  const bool extends = extend == Extend::yes;
  servers_.interrupt();
  const auto judge = [this](const Answers<Renewal>& answers) {
    return judge_renewal(answers, lacking_, claim_.reclaim);
  };
  bool interrupted = false;
  const auto answers = servers_.ask<Renewal>(
      [extends, deadline, settled = settled_fence(), ours = ours_, lacking = lacking_, joined = joined_,
       reclaim = claim_.reclaim](redis::ScriptSession& session, std::size_t i,
                                 Interrupt over) -> Result<Renewal> {
        if (joined && !ours[i]) return Renewal(Gone{});
        if (settled) session.assume_hold(*settled, lacking[i] || reclaim);
        return extends ? session.renew(deadline, over) : session.confirm(deadline, over);
      },
      // After a success, give the other servers the grace time: all should get the renewal, so that a
      // different majority gives the same answer later.
      [&](const Answers<Renewal>& some) {
        const auto outcome = judge(some).outcome;
        if (!outcome) return Enough::no;
        return std::holds_alternative<Renewed>(*outcome) ? Enough::nearly : Enough::yes;
      },
      {deadline, k_grace}, interrupt, interrupted);
  if (interrupted) return Renewal(Interrupted{});
  RenewalBallot judged = judge(answers);
  if (!judged.outcome) {
    const bool quorate = judged.ballot.is_quorate();
    return no_quorum_of(names_, answers, quorate ? std::optional(judged.ballot.yes) : std::nullopt);
  }
  // Remember which servers lack the hold. They get it at the next renewal, now that a majority has confirmed
  // the hold.
  for (std::size_t i = 0; extends && holding_ && !joined_ && i < answers.size(); ++i) {
    if (!answers[i] || !*answers[i]) continue;
    ours_[i] = std::holds_alternative<Renewed>(**answers[i]);
    lacking_[i] = !ours_[i];
    unheard_[i] = false;
  }
  if (!contains(ours_, false)) early_renewals_ = 0;
  // Log the reclaim from here. A server that adds the hold does not log it, as one server cannot know whether
  // the majority had lost the hold.
  const auto* renewed = std::get_if<Renewed>(&*judged.outcome);
  if (renewed != nullptr && renewed->reclaimed) log_event(EventKind::reclaimed, {}, deadline);
  return *std::move(judged.outcome);
}

// Returns Enough::yes if every server that has, or may have, our vote or hold has answered. Returns
// Enough::nearly otherwise, and always for an attached hold, whose servers we do not know.
Enough RedlockSession::with_all_of_ours(const std::vector<bool>& answered) const {
  bool all = holding_ || asked_;  // otherwise we do not know which servers have the hold
  for (std::size_t i = 0; i < answered.size(); ++i) all &= answered[i] || !(ours_[i] || unheard_[i]);
  return all ? Enough::yes : Enough::nearly;
}

Result<ReleaseResult> RedlockSession::release(const HoldEnd& end, Instant deadline, Interrupt interrupt) {
  servers_.interrupt();
  if (end.kind == EventKind::lost) {
    release_lost(end, deadline);
    return ReleaseResult{Released::gone};
  }
  bool interrupted = false;
  // Each server's thread writes its own element, which is read only once that server has answered.
  const auto results = std::make_shared<std::vector<ReleaseResult>>(servers_.size());
  const auto answers = servers_.ask<Released>(
      [deadline, results, end, settled = settled_fence(), started = command_started_,
       reclaim = claim_.reclaim](redis::ScriptSession& session, std::size_t index,
                                 Interrupt over) -> Result<Released> {
        if (settled) session.assume_hold(*settled, reclaim);
        KLOCK_CHECK(session.set_command_started(started));
        KLOCK_TRY(answer, session.release(end, deadline, over));
        (*results)[index] = answer;
        return answer.status;
      },
      [this](const Answers<Released>& some) {
        const Enough enough = enough_of(some);
        return enough == Enough::yes ? with_all_of_ours(has_answered(some)) : enough;
      },
      {deadline, k_grace, true}, interrupt, interrupted);
  if (interrupted) return ReleaseResult{Released::interrupted};
  std::optional<StopRequest> stop;
  for (std::size_t i = 0; i < answers.size(); ++i)
    if (answers[i] && (*results)[i].stop) stop = (*results)[i].stop;
  const Ballot assumed = count(answers, [&](Released, std::size_t i) { return (*results)[i].is_assumed; });
  const Ballot restored = count(answers, [&](Released, std::size_t i) { return (*results)[i].reclaimed; });
  const Ballot kept = count(answers, [&](Released one, std::size_t i) {
    return one == Released::done && !(*results)[i].reclaimed;
  });
  const auto released = judge_release(answers);
  if (!released) return no_quorum_of(names_, answers);
  ours_.assign(names_.size(), false);
  unheard_ = ours_;
  holding_ = joined_ = asked_ = false;
  return ReleaseResult{.status = *released,
                       .stop = std::move(stop),
                       .is_assumed = *released == Released::done && assumed.yes > 0,
                       .reclaimed = restored.yes > 0 && kept.yes < quorum_of(answers.size())};
}

Status RedlockSession::set_command_started(bool started) {
  command_started_ = started;
  return {};
}

void RedlockSession::release_lost(const HoldEnd& end, Instant deadline) {
  bool interrupted = false;
  servers_.ask<bool>(
      [end, settled = settled_fence(), started = command_started_](redis::ScriptSession& session, std::size_t,
                                                                   Interrupt) -> Result<bool> {
        if (settled) session.assume_hold(*settled, false);
        KLOCK_CHECK(session.set_command_started(started));
        session.release_as_lost(end.reason);
        return true;
      },
      [this](const Answers<bool>& answers) { return with_all_of_ours(has_answered(answers)); },
      {deadline, redis::k_log_time, true}, Interrupt{}, interrupted);
}

}  // namespace klock::redlock
