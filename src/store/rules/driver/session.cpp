// SPDX-License-Identifier: MIT
#include "store/rules/driver/session.hpp"

#include "lease/lease_times.hpp"
#include "util/backoff.hpp"
#include "util/random.hpp"

#include <algorithm>

namespace klock::rules {
namespace {

// A holder starts to listen after this time, because a short hold is not worth the request.
constexpr Duration k_quiet_start = Milliseconds(200);
// A holder that cannot listen looks for a stop request this often.
constexpr Duration k_holder_poll = std::chrono::seconds(1);
// A poll that times out costs the connection, so none is made this shortly before a renewal, nor within the
// time of two reads.
constexpr Duration k_least_poll_time = Milliseconds(250);
// A write whose reply is lost may have taken the lock for a whole lease, which is worth a new connection.
constexpr Duration k_doubtful_cancel_time = std::chrono::seconds(1);
constexpr Backoff k_retry_pauses(Milliseconds(10), Milliseconds(250));

bool is_same_stop(const Entry& before, const Entry& after) {
  if (!before.stop || !after.stop) return !before.stop && !after.stop;
  return before.stop->released == after.stop->released;
}

// A renewal that needs no more than the caller's own entries. The reply is nullopt for any other.
Decision<std::optional<Renewal>> renew_own_entries(const Record& record, const Caller& caller,
                                                   Hold::Extend extend) {
  auto decision = renew(record, caller, extend);
  if (!std::holds_alternative<Renewed>(decision.reply) || decision.change.header)
    return {std::nullopt, {}, caller.memory};
  return {std::move(decision.reply), std::move(decision.change), std::move(decision.memory)};
}

}  // namespace

Session::Session(std::unique_ptr<Backend> backend, Claim claim, std::shared_ptr<Pipeline> pipeline)
    : backend_(std::move(backend)), pipeline_(std::move(pipeline)), caller_(std::move(claim)) {}

template <class Rule>
auto Session::decide(const Record& record, const Rule& rule) {
  read_time_ = record.received - record.sent;
  caller_.listens = backend_->can_listen();
  caller_.kept_connections = backend_->kept_connections();
  auto decision = rule(record);
  // A waiter listens from the change on that puts it into the queue, so it misses no wake-up.
  if (const auto& own = decision.memory.own; own && own->state == State::waiting && !own->asleep)
    backend_->listen_for(caller_.id);
  for (Event& event : decision.change.events)
    if (event.id == caller_.claim.token.id()) event.job = caller_.claim.job;
  return decision;
}

// The next apply() must be for the same rule.
template <class Rule>
void Session::queue(Query query, Rule rule) {
  if (!pipeline_) return;
  queued_ = std::make_shared<Transaction>(Transaction{
      std::move(query), [this, rule](const Record& record) { return decide(record, rule).change; }});
  pipeline_->add(queued_);
}

template <class Reply, class Rule>
Result<Reply> Session::apply(const Query& query, Limits limits, Rule rule) {
  std::optional<Decision<Reply>> decision;
  if (const auto queued = std::exchange(queued_, {})) {
    pipeline_->run(limits);
    tries_ = {.in_doubt = tries_.in_doubt || queued->tries.in_doubt, .fence = queued->tries.fence};
    KLOCK_CHECK(queued->outcome);
    // The rules are pure, so this is the decision whose change has been written.
    if (*queued->outcome) decision = decide(**queued->outcome, rule);
  }
  const auto try_rule = [&](const Record& record) {
    return std::move(decision.emplace(decide(record, rule)).change);
  };
  if (!decision) KLOCK_CHECK(transact(*backend_, query, try_rule, limits, tries_));
  caller_.memory = std::move(decision->memory);
  return Result<Reply>(std::in_place, std::move(decision->reply));
}

void Session::begin(bool enqueue, Instant /*deadline*/, Interrupt /*interrupt*/) {
  if (caller_.claim.is_item)
    queue(record_with_mark(),
          [=, this](const Record& record) { return rules::attempt(record, caller_, enqueue); });
}

void Session::queue_check(Extend extend) {
  if (caller_.memory.own)
    queue(own_entries(),
          [=, this](const Record& record) { return renew_own_entries(record, caller_, extend); });
  else
    queue(whole_record(), [=, this](const Record& record) { return rules::renew(record, caller_, extend); });
}

void Session::queue_release(const HoldEnd& end) {
  queue(whole_record(),
        [=, this](const Record& record) { return rules::release(record, caller_, end, tries_.in_doubt); });
}

Query Session::whole_record() const {
  return {caller_.claim.lock.key};
}

Query Session::record_with_mark() const {
  Query query = whole_record();
  if (caller_.claim.once) query.once = caller_.claim.once->key;
  return query;
}

Query Session::own_entries() const {
  Query query{caller_.claim.lock.key, std::nullopt, {caller_.id}};
  if (caller_.memory.parent) query.ids.push_back(caller_.memory.parent->id);
  return query;
}

bool Session::is_waiting() const {
  return caller_.memory.own && caller_.memory.own->state == State::waiting;
}

Result<Attempt> Session::attempt(bool enqueue, Instant deadline, Interrupt interrupt) {
  Query query = record_with_mark();
  // A waiter that pauses for long would miss its turn.
  query.is_urgent = is_waiting() && !caller_.memory.own->asleep;
  const bool has_waited = is_waiting();
  for (;;) {
    auto answer = apply<Result<Attempt>>(query, {deadline, interrupt}, [&](const Record& record) {
      auto decision = rules::attempt(record, caller_, enqueue);
      // Newcomers yield to the priority of a slow client for up to seconds, and then write in any order.
      const std::optional<Entry>& own = decision.memory.own;
      if (enqueue && !caller_.ticket && has_priority(record))
        caller_.ticket = own && own->state == State::waiting ? own->ticket : record.now;
      return decision;
    });
    if (answer) caller_.ticket.reset();
    if (!answer && is_raised(interrupt)) return Interrupted{};
    if (!answer && tries_.lost_race && enqueue) return Busy{.retry_at = BootClock::now()};
    if (!answer && tries_.in_doubt && caller_.claim.detached) {
      Error error = std::move(answer).error();
      if (!error.hint.text.empty()) error.hint.text += "; ";
      error.hint.append(
          {"the hold may exist once the server works again, so look with '", "status", "' then"});
      return Unexpected(std::move(error));
    }
    KLOCK_TRY(reply, std::move(answer));
    Lease* const lease = reply ? std::get_if<Lease>(&*reply) : nullptr;
    if (lease == nullptr) {
      if (!is_waiting()) backend_->finish({deadline, interrupt});
      Busy* const busy = reply ? std::get_if<Busy>(&*reply) : nullptr;
      // The first look does not count the connections, as most waits are over before the second.
      if (is_waiting() && busy != nullptr &&
          (caller_.memory.own->asleep || busy->ahead >= backend_->kept_connections() ||
           (has_waited && backend_->is_crowded({deadline, interrupt})))) {
        busy->is_offline = true;
        backend_->rest();
      }
      return reply;
    }
    if (tries_.fence != 0) lease->fence = caller_.memory.own->fence = tries_.fence;
    caller_.memory.deadline = lease->deadline;
    // A slow answer may have left too little of the lease to start a command. The next try renews the lease.
    lease->acquired_at = BootClock::now();
    if (lease->deadline <= lease->acquired_at + (lease->joined ? Duration() : caller_.claim.ttl / 2))
      continue;
    tries_.in_doubt = false;
    settle_as_holder({deadline, interrupt});
    return reply;
  }
}

// Decides whether a new holder keeps its connection.
void Session::settle_as_holder(Limits limits) {
  // Each lock of a run has a connection of its own, and a few runs with many locks must not fill the store.
  const bool is_one_of_many = caller_.claim.earlier_locks > backend_->kept_connections() / 2;
  if (is_one_of_many && backend_->is_crowded(limits)) is_crowded_ = true;
  // A detached hold may never be released, so its share of the cleaning is done now.
  if (caller_.claim.detached)
    backend_->finish({std::min(limits.deadline, BootClock::now() + caller_.claim.ttl / 4), limits.interrupt});
  if (is_crowded_ == true) backend_->disconnect();
}

void Session::cancel(const WaitEnd& end, Instant deadline) {
  if (tries_.in_doubt) deadline = std::max(deadline, BootClock::now() + k_doubtful_cancel_time);
  if (caller_.memory.own || tries_.in_doubt)
    static_cast<void>(try_release({end.kind, end.reason}, {deadline}));
  backend_->disconnect();
}

Result<Renewal> Session::check(Extend extend, Instant deadline, Interrupt interrupt) {
  auto renewal = try_renewal(extend, {deadline, interrupt});
  // An answer that has taken longer than the lease confirms nothing.
  const auto* const renewed = renewal ? std::get_if<Renewed>(&*renewal) : nullptr;
  if (renewed != nullptr && renewed->deadline <= BootClock::now())
    renewal = try_renewal(extend, {deadline, interrupt});
  if (!renewal && is_raised(interrupt)) return Interrupted{};
  // A process that has lost its hold may exit at once, and the server logs a connection that just breaks.
  if (renewal && !std::holds_alternative<Renewed>(*renewal)) backend_->disconnect();
  return renewal;
}

// The usual renewal reads and writes only its own entry, so its cost does not grow with the other clients,
// and none of them can defeat it.
Result<Renewal> Session::try_renewal(Extend extend, Limits limits) {
  const auto by_own_entries = [&](const Record& record) {
    return renew_own_entries(record, caller_, extend);
  };
  if (caller_.memory.own) {
    KLOCK_TRY(renewal, apply<std::optional<Renewal>>(own_entries(), limits, by_own_entries));
    if (renewal) return *std::move(renewal);
  }
  auto renewal = apply<Renewal>(whole_record(), limits,
                                [&](const Record& record) { return rules::renew(record, caller_, extend); });
  if (renewal) tries_.in_doubt = false;
  return renewal;
}

Result<Wake> Session::wait_for_change(Instant until, Interrupt interrupt) {
  if (is_waiting() || !caller_.memory.own) return backend_->wait(until, interrupt);
  if (is_crowded_ == true || caller_.memory.other_holders >= backend_->kept_connections())
    return sleep_as_holder(until, interrupt);
  auto wake = wait_as_holder(until, interrupt);
  return !wake && is_raised(interrupt) ? Wake::interrupted : wake;
}

// This holder hears of a stop request at its next renewal. Holders that have started together would all log
// in at the same moment, and each would time out behind the others. So the first renewal comes early by a
// random time, and the later ones keep that offset.
Result<Wake> Session::sleep_as_holder(Instant until, Interrupt interrupt) {
  backend_->disconnect();
  if (!early_renewal_) {
    const auto interval = static_cast<std::uint64_t>(renewal_interval(caller_.claim.ttl).count());
    early_renewal_ = BootClock::now() + Duration(random_below(interval + 1));
  }
  KLOCK_TRY(wake, backend_->wait(std::min(until, *early_renewal_), interrupt));
  if (wake != Wake::timeout || until <= *early_renewal_) return wake;
  early_renewal_ = k_never;
  return Wake::changed;
}

Result<Wake> Session::wait_as_holder(Instant until, Interrupt interrupt) {
  if (!next_poll_) next_poll_ = BootClock::now() + (caller_.claim.for_script ? Duration() : k_quiet_start);
  backend_->listen_for(caller_.id);
  for (;;) {
    const bool polls =
        !backend_->is_listening() &&
        std::max(*next_poll_, BootClock::now()) + std::max(k_least_poll_time, 2 * read_time_) < until;
    KLOCK_TRY(wake, backend_->wait(polls ? *next_poll_ : until, interrupt));
    if (wake != Wake::timeout || !polls) return wake;
    next_poll_ = BootClock::now() + k_holder_poll;
    // Only a look that is made after the listening has begun misses nothing.
    for (bool is_last = false; !is_last;) {
      is_last = backend_->is_listening();
      KLOCK_TRY(changed, has_news({until, interrupt}));
      if (changed) return Wake::changed;
      is_last = is_last || !backend_->can_listen();
    }
    if (!is_crowded_) is_crowded_ = backend_->is_crowded_by_holders({until, interrupt});
    if (*is_crowded_) return sleep_as_holder(until, interrupt);
  }
}

// Whether a renewal would report something that the last one has not.
Result<bool> Session::has_news(Limits limits) {
  KLOCK_TRY(record, backend_->read(own_entries(), limits));
  const auto has_changed = [&](const Entry& known) {
    const auto stored = std::find_if(record.entries.begin(), record.entries.end(),
                                     [&](const Entry& entry) { return entry.id == known.id; });
    return stored == record.entries.end() || stored->state != known.state || !is_same_stop(known, *stored) ||
           (known.id == caller_.id && stored->expires > known.expires);
  };
  const Memory& memory = caller_.memory;
  return has_changed(*memory.own) || (memory.parent && has_changed(*memory.parent));
}

Result<Release> Session::try_release(const HoldEnd& end, Limits limits) {
  Query query = whole_record();
  query.is_urgent = !is_waiting();
  auto released = apply<Release>(query, limits, [&](const Record& record) {
    return rules::release(record, caller_, end, tries_.in_doubt);
  });
  if (released) tries_.in_doubt = tries_.in_doubt && released->result.status != Released::done;
  return released;
}

Result<ReleaseResult> Session::release(const HoldEnd& end, Instant deadline, Interrupt interrupt) {
  const Limits limits{deadline, interrupt};
  const bool has_one_try = queued_ || end.kind == EventKind::lost;
  for (Backoff pauses = k_retry_pauses;;) {
    auto released = try_release(end, limits);
    if (released && released->asked) return await_release(limits);
    if (released) {
      // An earlier try, whose reply was lost, may have ended the hold.
      released->result.is_assumed = std::exchange(tries_.in_doubt, false);
      if (released->result.is_assumed) released->result.status = Released::done;
      backend_->finish(limits);
      return std::move(released->result);
    }
    const Instant again = BootClock::now() + pauses.next();
    const bool is_hopeless = !is_transient(released.error().kind) || again >= deadline || has_one_try;
    if (!sleep_until(is_hopeless ? Instant() : again, interrupt)) return ReleaseResult{Released::interrupted};
    if (is_hopeless) return Unexpected(std::move(released).error());
  }
}

Result<ReleaseResult> Session::await_release(Limits limits) {
  for (Backoff pauses = k_retry_pauses;;) {
    const Instant next = BootClock::now() + pauses.next();
    if (next + k_least_poll_time >= limits.deadline)
      return failure(ErrorKind::system, "the process that keeps it did not release it in time",
                     "it will release once its command has stopped");
    sleep_until(next, limits.interrupt);
    KLOCK_TRY(state, check(Extend::no, limits.deadline, limits.interrupt));
    if (std::holds_alternative<Interrupted>(state)) return ReleaseResult{Released::interrupted};
    if (!std::holds_alternative<Renewed>(state)) return ReleaseResult{};
  }
}

Status Session::set_command_started(bool started) {
  caller_.started = started;
  return {};
}

}  // namespace klock::rules
