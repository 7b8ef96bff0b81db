// SPDX-License-Identifier: MIT
#include "store/redis/session/transaction_session.hpp"

#include "store/redis/session/session_support.hpp"
#include "util/random.hpp"
#include "util/text/number.hpp"

#include <algorithm>

namespace klock::redis {
namespace {

constexpr auto k_poll = Milliseconds(200);
constexpr std::uint64_t k_poll_spread = 100;  // random extra ms, so that waiters poll at different times
// The hash of holders outlives the lease by this long, like `after` in scripts/base.lua.
constexpr auto k_after = Milliseconds(3'600'000);
constexpr auto k_shortest_request = Milliseconds(60'000);
constexpr auto k_longest_log = Milliseconds(1000);
constexpr const char* k_last_byte = "4095";  // offset of the last byte read; a foreign value may be huge
constexpr const char* k_nested_run = "a run within a run of the same lock";
constexpr const char* k_index_life = "2592000000";

bool is_refused_type(const Reply& reply) {
  return reply.is_error() && reply.text.starts_with("WRONGTYPE");
}

// Parses the stored fence, like last_fence() in scripts/holds.lua. nullopt: the fence has reached
// k_fence_limit, so the next one must come from the clock.
std::optional<std::int64_t> last_fence(const std::string& stored) {
  if (std::strtod(stored.c_str(), nullptr) >= static_cast<double>(k_fence_limit)) return std::nullopt;
  return leading_number<std::int64_t>(stored);
}

}  // namespace

TransactionSession::TransactionSession(const Topology& topology, const std::string& prefix,
                                       const Claim& claim, Error no_scripts)
    : topology_(topology),
      claim_(claim),
      no_scripts_(std::move(no_scripts)),
      keys_(claim_.lock.key, prefix, group_of(claim_.lock.name, claim_.group)),
      once_key_(claim_.once ? keys_.once_key(claim_.once->key) : std::string()),
      client_(topology, keys_.key, {}, RoleCheck{}),
      log_(topology_, keys_, client_, std::min<Duration>(claim_.ttl / 6, k_longest_log)) {}

Error TransactionSession::needs_scripts(const std::string& what) const {
  return {ErrorKind::refused, no_scripts_.what + ", which " + what + " needs", no_scripts_.hint};
}

Io<TransactionSession::Seen> TransactionSession::seen_in(const std::vector<Reply>& replies) const {
  enum {
    time,
    type,
    value,
    pttl,
    readers,
    slots,
    joined,
    entry,
    request,
    fence,
    queue,
    pause,
    mark,
    mark_pttl
  };
  for (std::size_t i = 0; i < replies.size(); ++i) {
    // These errors do no harm: a refused TIME or pause, and WRONGTYPE for the value of another program's key.
    const bool matters = i != time && i != pause && !(i == value && is_refused_type(replies[i]));
    if (matters && replies[i].is_error()) return Unexpected<Fault>(fault_of(replies[i].text));
  }
  Seen seen;
  seen.now_us = wall_ms() * 1000;
  if (replies[time].items.size() == 2)
    seen.now_us = replies[time].number_at(0) * 1'000'000 + replies[time].number_at(1);
  const std::int64_t now_ms = seen.now_us / 1000;
  seen.type = replies[type].text;
  seen.is_taken = seen.type != "none";
  // Somebody may have deleted the lock's key. Readers and slot holders whose lease has not ended still count.
  for (const auto set : {readers, slots})
    if (replies[set].number_at(1) > now_ms) {
      seen.is_taken = true;
      seen.sharer = replies[set].text_at(0);
    }
  for (std::size_t i = 0; i + 1 < replies[joined].items.size(); i += 2)
    if (replies[joined].text_at(i).starts_with(claim_.token.value + ":"))
      seen.joined_until = std::max(seen.joined_until, replies[joined].number_at(i + 1));
  if (seen.joined_until <= now_ms) seen.joined_until = 0;
  if (replies[value].type == Reply::Type::string) seen.token = replies[value].text;
  seen.pttl = replies[pttl].integer;
  seen.entry = parse_hold_entry(replies[entry].text);
  seen.request = replies[request].text;
  seen.fence = replies[fence].text;
  if (!claim_.ignores_pause) seen.pause = parse_pause(replies[pause]);
  seen.first_waiter = replies[queue].text_at(0);
  if (replies.size() > mark && replies[mark].type == Reply::Type::string && !claim_.once->replaces)
    seen.mark = parse_mark(claim_.once->key, replies[mark].text, replies[mark_pttl].integer);
  return seen;
}

Io<TransactionSession::Done> TransactionSession::read_and_write(const Decide& decide, bool in_order,
                                                                Instant deadline, Interrupt interrupt) {
  const std::string id = claim_.token.id();
  Pipeline reads;
  reads.add({"TIME"});
  reads.add({"TYPE", keys_.key});
  if (may_read_part_)
    reads.add({"GETRANGE", keys_.key, "0", k_last_byte});
  else
    reads.add({"GET", keys_.key});
  reads.add({"PTTL", keys_.key});
  reads.add({"ZRANGE", keys_.readers, "-1", "-1", "WITHSCORES"});
  reads.add({"ZRANGE", keys_.slots, "-1", "-1", "WITHSCORES"});
  reads.add({"ZRANGE", keys_.joined, "0", "-1", "WITHSCORES"});
  reads.add({"HGET", keys_.holders, claim_.token.value});
  reads.add({"HGET", keys_.requests, id});
  reads.add({"GET", keys_.fence});
  reads.add({"ZRANGE", keys_.queue, "0", "0"});
  reads.add({"GET", keys_.pause});
  std::vector<std::string_view> watched{keys_.key, keys_.fence, keys_.joined};
  if (claim_.once) {
    reads.add({"GET", once_key_});
    reads.add({"PTTL", once_key_});
    watched.push_back(once_key_);
  }
  Done done;
  std::optional<Fault> fault;
  auto answers = client_.transact(
      watched, reads,
      [&](const std::vector<Reply>& replies) {
        auto seen = seen_in(replies);
        if (!seen) {
          fault = std::move(seen).error();
          return Pipeline();
        }
        fault.reset();
        done.seen = *std::move(seen);
        return decide(done.seen);
      },
      in_order, deadline, interrupt);
  if (!answers) return Unexpected<Fault>(std::move(answers).error());
  // The fault may be a refused GETRANGE, which a lock can do without: try again with GET.
  if (fault && std::exchange(may_read_part_, false))
    return read_and_write(decide, in_order, deadline, interrupt);
  if (fault) return Unexpected<Fault>(*std::move(fault));
  done.answers = *std::move(answers);
  return done;
}

Status TransactionSession::check_claim(Instant deadline, Interrupt interrupt) {
  if (auto error = refusal()) return Unexpected(*std::move(error));
  if (claim_.ancestors.empty()) return {};
  const auto stored = client_.command({"GET", keys_.key}, deadline, interrupt);
  for (const Token& ancestor : claim_.ancestors)
    if (stored && stored->text == ancestor.value) return Unexpected(needs_scripts(k_nested_run));
  return {};
}

std::optional<Error> TransactionSession::refusal() const {
  if (claim_.mode == Mode::shared) return needs_scripts("--shared");
  if (claim_.mode == Mode::slots) return needs_scripts("--slots");
  if (claim_.max_waiters) return needs_scripts("--max-waiters");
  if (claim_.wait_replicas > 0) return needs_scripts("--wait-replicas");
  return std::nullopt;
}

// The entry of a new hold. Its details say that its release wakes nobody, so that waiters poll.
HoldEntry TransactionSession::new_entry(const Seen& seen, const std::string& fence) const {
  // A fence is the time (us) when its hold began, so a restored hold keeps its original start.
  const auto began_us = leading_number<std::int64_t>(fence);
  const std::int64_t since_us = began_us > 0 ? std::min(began_us, seen.now_us) : seen.now_us;
  return {since_us / 1000,
          fence,
          mode_text(Mode::exclusive, 0),
          0,
          std::string(entry_state(claim_)),
          details_json(claim_.lock, claim_.who, true, claim_.ttl)};
}

// The writes that take the lock. They use every command that a release needs, so that a missing right shows
// before the job runs. For a free lock SET comes first, because a server that is out of memory refuses it.
Pipeline TransactionSession::writes_of_take(const Seen& seen, const std::string& fence) const {
  const Milliseconds ttl = whole(claim_.ttl);
  Pipeline out;
  if (is_mine(seen))
    out.add({"PEXPIRE", keys_.key, text(ttl)});
  else
    out.add({"SET", keys_.key, claim_.token.value, "NX", "PX", text(ttl)});
  out.add({"DEL", keys_.holders});
  out.add({"HDEL", keys_.requests, claim_.token.id()});
  out.add({"HDEL", keys_.waiters, claim_.token.value});
  out.add({"SET", keys_.fence, fence, "PX", Keep::fence_ms});
  out.add({"HSET", keys_.holders, claim_.token.value, hold_entry_text(new_entry(seen, fence))});
  out.add({"PEXPIRE", keys_.holders, text(ttl + k_after)});
  return out;
}

Result<Attempt> TransactionSession::attempt(bool enqueue, Instant deadline, Interrupt interrupt) {
  if (auto error = refusal()) return Unexpected(*std::move(error));
  needs_cancel_ = true;
  for (bool is_first = !std::exchange(tried_, true);; is_first = false) {
    std::string fence;
    auto done = read_and_write(
        [&](const Seen& seen) {
          if (is_mine(seen) && seen.entry) {
            fence = seen.entry->fence;
            return writes_of_renewal(seen);
          }
          if ((seen.is_taken && !is_mine(seen)) || seen.mark || seen.pause) return Pipeline();
          fence = std::to_string(std::max(last_fence(seen.fence).value_or(0) + 1, seen.now_us));
          return writes_of_take(seen, fence);
        },
        false, deadline, interrupt);
    if (!done) {
      if (Error& error = done.error().error; done.error().cause == Cause::no_permission)
        error.what = no_scripts_.what + ", and " + error.what;
      // The server may have refused only a part of the transaction, so release whatever we may have taken.
      if (done.error().cause != Cause::interrupted)
        try_release(std::min(deadline, BootClock::now() + k_log_time));
      return outcome_of<Attempt>(std::move(done).error(), Interrupted{});
    }
    const Seen& seen = done->seen;
    if (done->answers.empty() && (seen.mark || seen.pause))
      needs_cancel_ = !is_first || client_.sent_again() || is_mine(seen);
    if (done->answers.empty()) return not_taken(seen, enqueue, deadline, interrupt);
    // Check that the first write has worked: before Redis 6.0.9, WATCH does not notice that a key has
    // expired.
    const Reply& first = done->answers[0];
    const bool is_held = first.type == Reply::Type::integer ? first.integer == 1 : first.text == "OK";
    const Instant until = lease_deadline(client_.sent_at(), claim_.ttl);
    if (!is_held || until <= BootClock::now() + claim_.ttl / 2) {
      if (BootClock::now() >= deadline) return Unexpected(timeout_fault().error.error);
      continue;
    }
    fence_ = fence;
    confirmed_at_ = client_.sent_at();
    add_to_index(seen, whole(claim_.ttl), deadline, interrupt);
    log_start(EventKind::acquired, interrupt);
    return Attempt(Lease{.acquired_at = BootClock::now(),
                         .deadline = until,
                         .fence = leading_number<std::uint64_t>(fence),
                         .fence_restarted = !last_fence(seen.fence)});
  }
}

Result<Attempt> TransactionSession::not_taken(const Seen& seen, bool enqueue, Instant deadline,
                                              Interrupt interrupt) {
  if (seen.mark) {
    log_no_lock(EventKind::skipped, interrupt);
    return Attempt(Completed{*seen.mark});
  }
  if (seen.pause) {
    end_.reason = k_paused_reason;
    log_no_lock(EventKind::timed_out, interrupt);
    return Attempt(Busy{.pause = seen.pause});
  }
  KLOCK_TRY(attempt, busy(seen, deadline, interrupt));
  if (!enqueue) {
    log_no_lock(EventKind::timed_out, interrupt);
  } else if (!waiting_since_) {
    waiting_since_ = BootClock::now();
    log_.write(event(EventKind::waiting), interrupt);
  }
  return attempt;
}

// Reads the entry of the lock's holder, which takes another round trip. nullopt: the read has failed.
std::optional<Holder> TransactionSession::holder(const Seen& seen, Instant deadline, Interrupt interrupt) {
  const std::string& token = seen.occupant();
  Pipeline reads;
  reads.add({"HGET", keys_.holders, token});
  reads.add({"HGET", keys_.waiters, token});
  const auto entries = client_.commands(reads, deadline, interrupt);
  if (!entries) return std::nullopt;
  KeySnapshot snapshot;
  snapshot.key = keys_.key;
  snapshot.type = seen.type;
  snapshot.value = token;
  snapshot.pttl = seen.pttl;
  snapshot.hold_entry = (*entries)[0].text;
  snapshot.wait_entry = (*entries)[1].text;
  snapshot.now_ms = seen.now_us / 1000;
  return occupant(snapshot).holder;
}

Result<Attempt> TransactionSession::busy(const Seen& seen, Instant deadline, Interrupt interrupt) {
  for (const Token& ancestor : claim_.ancestors)
    if (seen.token == ancestor.value) return Unexpected(needs_scripts(k_nested_run));
  Busy result;
  result.holder = holder(seen, deadline, interrupt);
  result.cooldown = result.holder && result.holder->cooldown;
  result.why_polling = no_scripts_.what;
  Milliseconds wait = k_poll + Milliseconds(random_below(k_poll_spread));
  if (seen.pttl >= 0) wait = std::min(wait, Milliseconds(seen.pttl + 2));
  result.retry_at = BootClock::now() + wait;
  return Attempt(std::move(result));
}

Result<Wake> TransactionSession::wait_for_change(Instant until, Interrupt interrupt) {
  return sleep_until(until, interrupt) ? Wake::timeout : Wake::interrupted;
}

// The length of the lease after a renewal: the ttl, or the time left if that is longer. Only a detached hold
// that no run has joined always gets the ttl, so its lease can get shorter.
Milliseconds TransactionSession::renewed_life(const Seen& seen) const {
  const bool relied_on = !seen.entry || seen.entry->state != HoldState::detached || seen.joined_until > 0;
  return relied_on ? std::max(whole(claim_.ttl), Milliseconds(seen.pttl)) : whole(claim_.ttl);
}

Pipeline TransactionSession::writes_of_renewal(const Seen& seen) const {
  const Milliseconds life = renewed_life(seen);
  Pipeline out;
  out.add({"PEXPIRE", keys_.key, text(life)});
  if (!seen.entry)
    out.add({"HSET", keys_.holders, claim_.token.value,
             hold_entry_text(new_entry(seen, fence_.empty() ? "0" : fence_))});
  out.add({"PEXPIRE", keys_.holders, text(life + k_after)});
  return out;
}

// Whether nobody has acquired the lock since we did; as in scripts/restore.lua.
bool TransactionSession::is_newest(const Seen& seen) const {
  const auto last = last_fence(seen.fence);
  const auto ours = leading_number<std::int64_t>(fence_);
  if (fence_.empty() || !last || *last > ours) return false;
  return *last == 0 || *last == ours || seen.now_us >= ours;
}

// Whether we may restore our missing hold (Claim::reclaim): nobody has acquired the lock since, and the lock
// is free or has only a stale record. A hold that was released or asked to stop is never restored.
bool TransactionSession::may_restore(const Seen& seen) const {
  return claim_.reclaim && seen.request.empty() && !is_over(seen) && is_newest(seen) &&
         (!seen.is_taken || is_older(seen));
}

// Whether the lock turns out to be taken by a stale record from before our hold, which is back because the
// server has loaded old data. If so, that record's token is stored in `older_`, and the caller must read the
// lock again.
bool TransactionSession::finds_older(const Seen& seen, Instant deadline, Interrupt interrupt) {
  if (!seen.is_taken || is_mine(seen) || seen.occupant() == older_ || !is_newest(seen)) return false;
  if (seen.fence == fence_ && !claim_.reclaim) return false;
  const auto other = holder(seen, deadline, interrupt);
  if (!other || other->foreign || other->fence >= leading_number<std::uint64_t>(fence_)) return false;
  older_ = seen.occupant();
  return true;
}

Pipeline TransactionSession::writes_of_restore(const Seen& seen) const {
  Pipeline out;
  out.add({"DEL", keys_.key, keys_.readers, keys_.slots});
  out.add(writes_of_take(seen, fence_));
  return out;
}

Result<Renewal> TransactionSession::check(Extend extension, Instant deadline, Interrupt interrupt) {
  const bool extend = extension == Extend::yes;
  bool reclaims = false;
  auto done = read_and_write(
      [&](const Seen& seen) {
        reclaims = false;
        if (is_mine(seen)) return extend && !is_over(seen) ? writes_of_renewal(seen) : Pipeline();
        reclaims = extend && may_restore(seen);
        return reclaims ? writes_of_restore(seen) : Pipeline();
      },
      false, deadline, interrupt);
  if (!done) return outcome_of<Renewal>(std::move(done).error(), Interrupted{});
  const Seen& seen = done->seen;
  if (finds_older(seen, deadline, interrupt)) return check(extension, deadline, interrupt);
  const std::optional<Reply> first = done->answers.empty() ? std::optional<Reply>() : done->answers[0];
  if (reclaims) {
    confirmed_at_ = client_.sent_at();
    add_to_index(seen, whole(claim_.ttl), deadline, interrupt);
    log_start(EventKind::reclaimed, interrupt);
    return Renewal(Renewed{lease_deadline(confirmed_at_, claim_.ttl), std::nullopt, true});
  }
  if (!is_mine(seen) || is_over(seen) || (extend && (!first || first->integer != 1))) {
    auto lost = loss(seen, deadline, interrupt);
    const bool is_taken = lost && std::holds_alternative<NotMine>(*lost);
    if (extend && !is_over(seen))
      log_loss(seen, is_taken ? "somebody else holds it" : "nothing is held with its token");
    return lost;
  }
  const Milliseconds life = extend ? renewed_life(seen) : Milliseconds(seen.pttl);
  Renewed renewed{lease_deadline(client_.sent_at(), life)};
  renewed.stop = stop_request(seen);
  if (extend) {
    confirmed_at_ = client_.sent_at();
    add_to_index(seen, life, deadline, interrupt);
    log_.extend(event(EventKind::acquired), life, seen.entry ? seen.entry->state : HoldState::run, interrupt);
  }
  return Renewal(std::move(renewed));
}

std::optional<StopRequest> TransactionSession::stop_request(const Seen& seen) const {
  auto stored = parse_request(seen.request);
  if (!stored || stored->id != claim_.token.id()) return std::nullopt;
  return std::move(stored->request);
}

Result<Renewal> TransactionSession::loss(const Seen& seen, Instant deadline, Interrupt interrupt) {
  if (!seen.is_taken || is_mine(seen) || is_older(seen)) return Renewal(Gone{stop_request(seen)});
  return Renewal(NotMine{holder(seen, deadline, interrupt), stop_request(seen)});
}

Pipeline TransactionSession::writes_of_release(const Seen& seen) const {
  Pipeline out;
  const std::string id = claim_.token.id();
  const auto write_mark = [&] {
    if (end_.write_mark && claim_.once)
      out.add({"SET", once_key_, mark_json(claim_.who, claim_.once->is_fixed, end_.note), "PX",
               text(whole(claim_.once->keep))});
  };
  const auto ask = [&] {
    const std::string request = R"({"released":true,"id":")" + id + "\"}";
    out.add({"HSET", keys_.requests, id, request});
    out.add({"PEXPIRE", keys_.requests, text(std::max(k_shortest_request, Milliseconds(seen.pttl)))});
  };
  // Keeps the lock taken for `life`, sets the state of our entry to `state`, and writes the mark if one is
  // due.
  const auto stay = [&](std::string_view state, Milliseconds life) {
    HoldEntry entry = *seen.entry;
    entry.state = state;
    if (command_started_) entry.min_hold_ms = whole(claim_.min_hold).count();
    out.add({"PEXPIRE", keys_.key, text(life)});
    out.add({"HSET", keys_.holders, claim_.token.value, hold_entry_text(entry)});
    out.add({"PEXPIRE", keys_.holders, text(life + k_after)});
    write_mark();
  };
  if (!is_mine(seen)) return out;
  // Another process's run must stop its command before the lock is released, so we only ask it to release.
  if (is_of_another() && seen.entry && seen.entry->state == HoldState::run) {
    ask();
    return out;
  }
  const Milliseconds now(seen.now_us / 1000);
  // The hold stays for the runs that have joined it. They renew it from now on, and the last of them ends it.
  if (seen.entry && seen.joined_until > 0) {
    stay(HoldState::left, Milliseconds(seen.joined_until) - now);
    if (is_of_another()) ask();
    return out;
  }
  if (seen.entry && command_started_ && seen.request.empty()) {
    const Milliseconds rest = Milliseconds(seen.entry->since_ms) + whole(claim_.min_hold) - now;
    if (rest > Milliseconds(0)) {
      stay(HoldState::cooldown, rest);
      return out;
    }
  }
  out.add({"DEL", keys_.key});
  out.add({"HDEL", keys_.holders, claim_.token.value});
  out.add({"HDEL", keys_.requests, id});
  write_mark();
  // Raise the fence, so that a renewal of ours that is still on its way cannot restore the hold.
  if (claim_.reclaim && (!seen.fence.empty() || !fence_.empty()))
    out.add({"SET", keys_.fence,
             std::to_string(
                 std::max(last_fence(seen.fence).value_or(0), leading_number<std::int64_t>(fence_)) + 1),
             "PX", Keep::fence_ms});
  if (is_of_another()) ask();
  return out;
}

Io<ReleaseResult> TransactionSession::release_once(Instant deadline, Interrupt interrupt) {
  const bool retry = std::exchange(release_sent_, true);
  bool over = false;
  KLOCK_TRY(done, read_and_write(
                      [&](const Seen& seen) {
                        over = is_over(seen);
                        return over ? Pipeline() : writes_of_release(seen);
                      },
                      true, deadline, interrupt));
  const Seen& seen = done.seen;
  // The server may have forgotten the hold since its last renewal. We restore it, so that it ends like any
  // other hold.
  if (claim_.reclaim && !lost_ && !is_mine(seen) &&
      (may_restore(seen) || finds_older(seen, deadline, interrupt))) {
    KLOCK_TRY(again,
              read_and_write(
                  [&](const Seen& now) { return may_restore(now) ? writes_of_restore(now) : Pipeline(); },
                  true, deadline, interrupt));
    release_sent_ = retry;
    if (!again.answers.empty()) {
      log_start(EventKind::reclaimed, interrupt);
      was_restored_by_release_ = true;
      return release_once(deadline, interrupt);
    }
  }
  if (is_of_another() && over) return ReleaseResult{Released::gone};
  if (is_of_another() && is_mine(seen)) publish(claim_.token.value, "stop", deadline);
  if (is_of_another() && is_mine(seen) && seen.entry && seen.entry->state == HoldState::run) {
    const auto stands = [&]() -> Io<bool> {
      KLOCK_TRY(now, read_and_write([](const Seen&) { return Pipeline(); }, false, deadline, interrupt));
      return is_mine(now.seen) && !is_over(now.seen);
    };
    return await_end(stands, deadline, interrupt);
  }
  if (is_mine(seen) && !over && seen.joined_until == 0 && !seen.first_waiter.empty())
    publish(seen.first_waiter, "look", deadline);
  if (is_mine(seen) && !over && (held_since_ || !tried_))
    log_release(seen);
  else if (retry && !lost_ && held_since_ && seen.request.empty() && (over || !seen.entry))
    log_release(Seen{});  // an earlier try has released the hold, but its answer was lost
  else
    log_loss(seen, end_.reason);
  if (waiting_since_) log_no_lock(end_.kind, interrupt);
  // If the release was sent twice, the first copy may have ended the hold, so a missing hold is no loss.
  if (retry || is_mine(seen)) return ReleaseResult{.stop = stop_request(seen), .is_assumed = !is_mine(seen)};
  return ReleaseResult{seen.is_taken ? Released::not_mine : Released::gone, stop_request(seen)};
}

Result<ReleaseResult> TransactionSession::release(const HoldEnd& end, Instant deadline, Interrupt interrupt) {
  end_ = end;
  if (end.kind == EventKind::lost) {
    lost_ = true;
    try_release(deadline);
    return ReleaseResult{Released::gone};
  }
  auto released = release_with_retry([&] { return release_once(deadline, interrupt); }, deadline, interrupt);
  if (released && released->status != Released::interrupted) {
    release_sent_ = false;
    released->reclaimed = std::exchange(was_restored_by_release_, false);
  }
  return released;
}

Status TransactionSession::set_command_started(bool started) {
  command_started_ = started;
  return {};
}

void TransactionSession::cancel(const WaitEnd& end, Instant deadline) {
  end_ = {end.kind, end.reason};
  if (needs_cancel_) try_release(deadline);
}

// Tries the release once, and ignores the outcome.
void TransactionSession::try_release(Instant deadline) {
  static_cast<void>(release_once(deadline, Interrupt{}));
  release_sent_ = false;
}

// Adds the lock to the index that `klock list` reads. Best effort.
void TransactionSession::add_to_index(const Seen& seen, Milliseconds life, Instant deadline,
                                      Interrupt interrupt) {
  const Milliseconds now(seen.now_us / 1000);  // by the server's clock, like the other entries
  const std::string ends = text(now + life);
  const std::string past = text(now - Milliseconds(1));
  Pipeline out;
  out.add({"ZADD", keys_.index, ends, keys_.key});
  out.add({"ZREMRANGEBYSCORE", keys_.index, "-inf", past});
  out.add({"PEXPIRE", keys_.index, k_index_life});
  static_cast<void>(
      log_.client().commands(out, std::min(deadline, BootClock::now() + k_log_time), interrupt));
}

// Publishes `message` on the channel of `token`, in case its process is listening. Best effort.
void TransactionSession::publish(const std::string& token, const char* message, Instant deadline) {
  const std::string channel = keys_.channel(Token{token}.id());
  static_cast<void>(client_.command({"PUBLISH", channel, message},
                                    std::min(deadline, BootClock::now() + k_log_time), Interrupt{}));
}

}  // namespace klock::redis
