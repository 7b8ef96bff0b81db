// SPDX-License-Identifier: MIT
#include "store/redis/client/client.hpp"

#include "store/redis/client/cluster_event_buffer.hpp"
#include "store/redis/client/script_pipeline.hpp"
#include "store/redis/schema/keys.hpp"
#include "store/redis/wire/disconnect.hpp"

#include <algorithm>
#include <array>

namespace klock::redis {
namespace {

// How many of the common keys a script gets. At first it gets all six. After each refusal for lack of a
// right we leave out more: first the jobs, then the statistics, then the log, then the index.
constexpr std::array<std::size_t, 5> k_common_counts{6, 5, 2, 1, 0};
constexpr int k_most_redirections = 8;
constexpr Duration k_short_try = std::chrono::milliseconds(500);
constexpr Duration k_longest_silence = std::chrono::seconds(1);

// Returns the script's reply. If the script ran in a transaction, the reply is taken from that of EXEC.
Io<Reply> script_reply(Received&& received) {
  Reply& reply = received.reply;
  if (received.asked != Asked::exec || reply.is_error()) return std::move(reply);
  if (reply.items.size() != 2 || !is_push(reply.items[1], "subscribe")) return unexpected_reply();
  return std::move(reply.items[0]);
}

// Whether an error reply with this cause fails a whole pipeline of `commands` commands. If not, the caller
// gets the error reply, and may send that one command to another server.
bool concerns_all(Cause cause, std::size_t commands) {
  return cause == Cause::later || cause == Cause::moved ||
         (commands == 1 && (cause == Cause::ask || cause == Cause::not_master));
}

// Whether the request may have run, or may yet run, on a connection that is still open after this fault. If
// so, the connection is kept with its reply outstanding, so that a later release reaches the server after the
// request.
bool may_have_run(Cause cause) {
  return cause == Cause::interrupted || cause == Cause::timeout || cause == Cause::login;
}

// When to stop waiting for an answer that may be lost: after k_longest_silence, or halfway to the deadline if
// that is sooner, so that time is left to go on without the answer.
Instant end_of_silence(Instant deadline) {
  const Instant now = BootClock::now();
  return now + std::min(k_longest_silence, (deadline - now) / 2);
}

}  // namespace

Client::Client(const Topology& topology, std::string_view key, std::string channel,
               std::optional<RoleCheck> check, const IdleConnections& idle)
    : topology_(topology),
      idle_(idle),
      key_(key),
      channel_(std::move(channel)),
      probe_key_(requests_key(key)),
      role_check_(std::move(check)) {}

Client::~Client() {
  give_back_connection();
}

// A route copies the URL of each server, and the thousands of clients of a pipeline need none.
Route& Client::route() const {
  if (!route_) route_ = make_route(topology_, key_, idle_);
  return *route_;
}

// Follows an answer that names another server, and returns whether to retry there at once. A redirection loop
// becomes a temporary fault, as it means that the servers do not agree yet.
bool Client::redirect(Fault& fault, int& redirections) {
  if (!route().redirect(fault)) return false;
  drop();
  if (++redirections < k_most_redirections) return true;
  redirections = 0;
  fault = {
      Cause::later,
      {ErrorKind::not_ready, "the servers of the Cluster do not agree on which of them is in charge", ""}};
  return false;
}

// Replaces `error` with the reason why the server hangs up, if that can be found. The server is examined only
// once, because callers retry many times and the cause stays the same.
void Client::explain_closed(Error& error, Instant deadline, Interrupt interrupt) {
  const auto* const url = std::get_if<RedisUrl>(&topology_);
  if (url != nullptr && std::exchange(may_examine_hang_up_, false))
    hang_up_ = explain_hang_up(*url, deadline, interrupt);
  if (hang_up_) error = *hang_up_;
}

// Calls `ask`, and retries as long as the server says to try later or another server may be in charge.
template <class Ask>
auto Client::with_retry(const Ask& ask, bool wait_for_split, Instant deadline, Interrupt interrupt)
    -> decltype(ask(deadline)) {
  Backoff pauses = store_pauses();
  int redirections = 0;
  std::optional<Error> refusal;
  sent_again_ = false;
  for (;;) {
    const Instant now = BootClock::now();
    auto answer = ask(deadline == k_never ? deadline : now + route().patience(deadline - now));
    if (answer) {
      may_examine_hang_up_ = false;
      hang_up_.reset();
      return answer;
    }
    if (redirect(answer.error(), redirections)) continue;
    const Cause cause = answer.error().cause;
    // If the last try timed out only because it had little time, report the earlier refusal.
    Error& error = answer.error().error;
    if (refusal && cause == Cause::timeout && deadline - now < k_short_try) error = *refusal;
    refusal = error.kind == ErrorKind::not_ready ? std::optional(error) : std::nullopt;
    const bool is_silent = cause == Cause::timeout && owes_reply();
    if (BootClock::now() + (is_silent ? Duration::zero() : pauses.pause()) >= deadline) return answer;
    if (!is_silent && route().look_up_unreached(deadline, interrupt)) continue;
    if (cause != Cause::later && !(cause == Cause::split && wait_for_split)) {
      if (route().leads_elsewhere(answer.error(), deadline, interrupt)) {
        drop();
        sent_again_ = true;
      } else if (is_silent) {
        // The server may still answer. Keep waiting, because a repetition must not overtake the request.
        begun_ = Io<void>();
        continue;
      } else {
        if (cause == Cause::closed) explain_closed(error, deadline, interrupt);
        return answer;
      }
    }
    if (!sleep_until(std::min(deadline, BootClock::now() + pauses.next()), interrupt))
      return interrupted_fault();
  }
}

void Client::drop() {
  connection_.reset();
}

void Client::drop_begun() {
  begun_.reset();
  drop();
}

Io<void> Client::ensure_connection(bool with_probe, Instant deadline, Interrupt interrupt) {
  if (owes_reply()) drop();
  if (connection_ != nullptr && route().is_current(deadline, interrupt)) return {};
  drop();
  KLOCK_TRY(connection, route().open(deadline, interrupt));
  connection_ = std::move(connection);
  ++connections_;
  if (role_check_) connection_->check_role(*role_check_, with_probe ? probe_key_ : std::string_view());
  return {};
}

// Adds the EVAL or EVALSHA command to `out`. On a Cluster the lock's key is sent in place of the common keys,
// which may lie in another slot; see scripts/keys.lua.
void Client::add_script(Request& out, Asked asked, const ScriptCall& call, bool with_text) const {
  std::vector<std::string_view> keys = call.keys;
  if (!keys.empty() && !call.common_keys.empty() && route().splits_keys())
    keys.push_back(keys.front());
  else
    keys.insert(keys.end(), call.common_keys.begin(),
                call.common_keys.begin() + static_cast<std::ptrdiff_t>(std::min(
                                               call.common_keys.size(), k_common_counts.at(left_out_))));
  const std::string count = std::to_string(keys.size());
  std::vector<std::string_view> words{with_text ? "EVAL" : "EVALSHA",
                                      with_text ? call.script.text : call.script.sha, count};
  words.insert(words.end(), keys.begin(), keys.end());
  words.insert(words.end(), call.arguments.begin(), call.arguments.end());
  out.add(asked, words);
}

Io<void> Client::send(const ScriptCall& call, Tried tried, Instant deadline, Interrupt interrupt) {
  KLOCK_CHECK(ensure_connection(false, deadline, interrupt));
  Request out;
  if (subscribed()) out.add(Asked::unsubscribe, {"UNSUBSCRIBE"});
  if (call.probe) connection_->add_probe(out, probe_key_);
  if (call.subscribe && can_listen_ && !tried.no_transaction) {
    out.add(Asked::multi, {"MULTI"});
    add_script(out, Asked::queued_script, call, with_text_);
    out.add(Asked::queued_subscribe, {"SUBSCRIBE", channel_});
    out.add(Asked::exec, {"EXEC"});
  } else {
    add_script(out, Asked::command, call, with_text_);
  }
  sent_at_ = BootClock::now();
  // If the previous connection broke, this one may break at its first answer too, so do not wait for the
  // answer to the login.
  if (call.must_run && !was_refused_ && !tried.new_password)
    out.anyway_at = tried.new_connection ? sent_at_ : end_of_silence(deadline);
  return write_whole(out, deadline, interrupt);
}

// Writes `out`. Drops the connection if the write fails, because a connection is unusable after a partial
// write.
template <class Commands>
Io<void> Client::write_whole(const Commands& out, Instant deadline, Interrupt interrupt) {
  auto sent = connection_->write(out, deadline, interrupt);
  if (!sent) drop();
  was_refused_ = !sent && !is_transient(sent.error().error.kind);
  return sent;
}

// Returns the script's own answer. On a Cluster the reply also has updates for the index, the log and the
// statistics, which go into `event_buffer_`.
Io<Reply> Client::answer_of(const ScriptCall& call, Reply&& reply) {
  if (reply.is_error()) return Unexpected<Fault>(fault_of(reply.text));
  if (call.keys.empty() || call.common_keys.empty() || !route().splits_keys()) return std::move(reply);
  if (reply.items.size() != 2) return unexpected_reply();
  if (!reply.items[0].text.empty()) {
    if (!event_buffer_)
      event_buffer_ = std::make_unique<ClusterEventBuffer>(topology_, call.common_keys, idle_);
    event_buffer_->keep(std::move(reply.items[0].text));
  }
  if (reply.items[1].is_error()) return Unexpected<Fault>(fault_of(reply.items[1].text));
  return std::move(reply.items[1]);
}

// Returns the last reply to a request, or its first error reply, which tells why the rest fails. Messages
// that were published meanwhile are skipped, because the script's answer is newer.
Io<Received> Client::receive(Instant deadline, Interrupt interrupt) {
  for (;;) {
    Io<Received> received = connection_->receive(deadline, interrupt);
    if (received && received->asked == Asked::command && connection_->next_owed() == Asked::repetition) {
      // The script was sent twice. Read both replies, so that none is outstanding, and use the first unless
      // it is an error.
      Io<Received> second = connection_->receive(deadline, interrupt);
      return received->reply.is_error() ? std::move(second) : std::move(received);
    }
    if (!received || received->reply.is_error() || !owes_reply()) return received;
  }
}

// Like receive(), but if a script that must run gets no answer, sends it again with its text. The repetition
// goes over the same connection, so that it cannot overtake the first try.
Io<Received> Client::receive_or_repeat(const ScriptCall& call, Instant deadline, Interrupt interrupt) {
  if (!call.must_run || with_text_) return receive(deadline, interrupt);
  Io<Received> received = receive(end_of_silence(deadline), interrupt);
  if (received || received.error().cause != Cause::timeout) return received;
  Request out;
  add_script(out, Asked::repetition, call, true);
  KLOCK_CHECK(write_whole(out, deadline, interrupt));
  return receive(deadline, interrupt);
}

// Whether the server has refused the transaction although the script alone may well run. If so, the next
// send() uses no transaction.
bool Client::gives_up_transaction(const Received& received, Tried& tried) {
  const auto& [asked, reply] = received;
  if (asked == Asked::exec) {
    const Reply& subscription = reply.at(1);
    if (reply.is_error() && forbids(reply.text, "exec")) can_listen_ = false;
    if (subscription.is_error() && forbids(subscription.text)) can_listen_ = false;
    return !can_listen_;
  }
  const bool for_listening = asked == Asked::multi || asked == Asked::queued_subscribe;
  if (!for_listening && asked != Asked::queued_script) return false;
  // Dragonfly and some proxies do not allow a script or SUBSCRIBE in a transaction, and each refuses in its
  // own words.
  if (is_unknown_error(fault_of(reply.text)) || (for_listening && forbids(reply.text))) can_listen_ = false;
  // A server that is out of memory queues no commands in a transaction.
  if (reply.text.starts_with("OOM")) tried.no_transaction = true;
  return !can_listen_ || tried.no_transaction;
}

// Returns whether to try again after this fault. A closed connection, a renewed password and NOSCRIPT each
// allow one more try. After a refusal for lack of a right, the next try leaves out more of the common keys,
// until none is left.
bool Client::adapt(const Fault& fault, Tried& tried) {
  switch (fault.cause) {
    case Cause::closed:
      return !std::exchange(tried.new_connection, true);
    case Cause::old_password:
      return !std::exchange(tried.new_password, true);
    case Cause::no_script:
      return !std::exchange(tried.text, true);
    case Cause::no_permission:
      if (left_out_ + 1 == k_common_counts.size()) return false;
      ++left_out_;
      return true;
    default:
      return false;
  }
}

Io<Reply> Client::exchange(const ScriptCall& call, Instant deadline, Interrupt interrupt) {
  for (Tried tried;;) {
    Io<void> sent = begun_ ? *std::exchange(begun_, std::nullopt) : send(call, tried, deadline, interrupt);
    Io<Received> received = sent.and_then([&] { return receive_or_repeat(call, deadline, interrupt); });
    if (received && gives_up_transaction(*received, tried)) {
      drop();
      continue;
    }
    Io<Reply> reply = std::move(received).and_then(script_reply);
    if (reply) reply = answer_of(call, *std::move(reply));
    if (reply) {
      with_text_ = false;
      return reply;
    }
    const Cause cause = reply.error().cause;
    if (cause == Cause::no_script || cause == Cause::closed || cause == Cause::timeout) with_text_ = true;
    if (cause == Cause::no_scripting) no_scripts_ = reply.error().error;
    if (!may_have_run(cause) && cause != Cause::no_script) drop();
    if (!adapt(reply.error(), tried)) return reply;
    // A refused script has done nothing, but after a broken connection it may have run. So may a script
    // that was sent along with a refused login, as the default user.
    if (cause == Cause::closed || cause == Cause::old_password) sent_again_ = true;
  }
}

Io<Reply> Client::call(const ScriptCall& call, Instant deadline, Interrupt interrupt) {
  if (auto answer = queued_answer(deadline, interrupt)) return *std::move(answer);
  if (call.logs && !event_buffer_ && route().splits_keys()) {
    event_buffer_ = std::make_unique<ClusterEventBuffer>(topology_, call.common_keys, idle_);
    event_buffer_->connect_meanwhile();
  }
  auto answer = with_retry([&](Instant until) { return exchange(call, until, interrupt); }, call.patient,
                           deadline, interrupt);
  if (event_buffer_) event_buffer_->write(answer ? call.time_to_log : Duration(), interrupt);
  if (pipeline_ && !call.may_await_replicas) give_back_connection();
  return answer;
}

void Client::queue(std::shared_ptr<ScriptPipeline> pipeline, const ScriptCall& call, std::size_t replicas) {
  give_back_connection();
  pipeline_ = std::move(pipeline);
  pipeline_->add(queued_ = std::make_shared<QueuedCall>(call, replicas));
}

std::optional<Io<Reply>> Client::queued_answer(Instant deadline, Interrupt interrupt) {
  const auto queued = std::exchange(queued_, {});
  if (queued) pipeline_->run(deadline, interrupt);
  was_pipelined_ = queued && queued->answer;
  if (!was_pipelined_) return std::nullopt;
  sent_at_ = queued->sent_at;
  sent_again_ = queued->sent_again;
  return std::move(queued->answer);
}

Io<void> Client::send_all(std::span<const ScriptCall* const> calls, Instant deadline, Interrupt interrupt) {
  KLOCK_CHECK(ensure_connection(false, deadline, interrupt));
  Request out;
  if (std::ranges::any_of(calls, &ScriptCall::probe)) connection_->add_probe(out, probe_key_);
  for (const ScriptCall* const call : calls)
    add_script(out, Asked::command, *call, cached_.insert(&call->script).second);
  return write_whole(out, deadline, interrupt);
}

Io<std::vector<Io<Reply>>> Client::exchange_all(std::span<const ScriptCall* const> calls, Instant deadline,
                                                Interrupt interrupt) {
  std::vector<Io<Reply>> answers;
  const auto ask = [&](Instant until) -> Io<void> {
    for (Tried tried;; sent_again_ = true) {
      if (!begun_) answers.clear();
      Io<void> step = begun_ ? *std::exchange(begun_, std::nullopt) : send_all(calls, until, interrupt);
      while (step && answers.size() < calls.size())
        if (Io<Reply> reply = connection_->read(until, interrupt))
          answers.push_back(answer_of(*calls[answers.size()], *std::move(reply)));
        else
          step = Unexpected<Fault>(std::move(reply).error());
      if (step) return step;
      if (step.error().cause != Cause::timeout) drop();
      if (step.error().cause != Cause::closed || !adapt(step.error(), tried)) return step;
    }
  };
  KLOCK_CHECK(with_retry(ask, true, deadline, interrupt));
  return answers;
}

// A script that the server lacks, or that has too many keys for this user, has done nothing and is sent
// again.
Io<std::vector<Io<Reply>>> Client::call_all(std::span<const ScriptCall* const> calls, Instant deadline,
                                            Interrupt interrupt) {
  KLOCK_TRY(answers, exchange_all(calls, deadline, interrupt));
  for (Tried tried;;) {
    std::vector<const ScriptCall*> refused;
    std::vector<Io<Reply>*> places;
    for (std::size_t i = 0; i < calls.size(); ++i)
      if (Io<Reply>& answer = answers[i]; !answer && (answer.error().cause == Cause::no_script ||
                                                      answer.error().cause == Cause::no_permission)) {
        refused.push_back(calls[i]);
        places.push_back(&answer);
      }
    if (refused.empty() || !adapt(places.front()->error(), tried)) return answers;
    cached_.clear();
    const bool was_sent_again = sent_again_;
    KLOCK_TRY(again, exchange_all(refused, deadline, interrupt));
    sent_again_ |= was_sent_again;
    for (std::size_t i = 0; i < places.size(); ++i) *places[i] = std::move(again[i]);
  }
}

void Client::finish_calls(Interrupt interrupt) {
  give_back_connection();
  if (event_buffer_) event_buffer_->write({}, interrupt);
}

void Client::begin(const ScriptCall& call, Instant deadline, Interrupt interrupt) {
  begun_ = send(call, Tried{}, deadline, interrupt);
}

Io<Reply> Client::call_in_order(ScriptCall call, Instant deadline, Interrupt interrupt) {
  if (auto answer = queued_answer(deadline, interrupt)) return *std::move(answer);
  begun_.reset();
  call.must_run = true;
  may_examine_hang_up_ = false;  // a release needs its time for further tries
  if (has_one_try_ || deadline - BootClock::now() < k_short_try) with_text_ = true;
  if (!owes_reply()) return this->call(call, deadline, interrupt);
  // The script must run even if we exit before any answer comes. So send its text, whatever the state of the
  // login and the subscription.
  connection_->forget_login();
  Request out;
  out.add(Asked::unsubscribe, {"UNSUBSCRIBE"});
  add_script(out, Asked::command, call, true);
  sent_at_ = BootClock::now();
  Io<void> sent = write_whole(out, deadline, interrupt);
  Io<Reply> reply = sent.and_then([&] { return connection_->read_last(deadline, interrupt); });
  if (reply) reply = answer_of(call, *std::move(reply));
  drop();
  with_text_ = !reply;
  if (!reply && reply.error().cause == Cause::no_scripting) no_scripts_ = reply.error().error;
  if (!reply && route().redirect(reply.error())) return this->call(call, deadline, interrupt);
  if (event_buffer_) event_buffer_->write(reply ? call.time_to_log : Duration(), interrupt);
  return reply;
}

Io<std::vector<Reply>> Client::exchange(const Pipeline& commands, Instant deadline, Interrupt interrupt) {
  begun_.reset();
  KLOCK_CHECK(ensure_connection(true, deadline, interrupt));
  return ask_here(commands, deadline, interrupt);
}

Io<std::vector<Reply>> Client::ask_here(const Pipeline& commands, Instant deadline, Interrupt interrupt) {
  sent_at_ = BootClock::now();
  KLOCK_CHECK(write_whole(commands, deadline, interrupt));
  std::vector<Reply> replies;
  replies.reserve(commands.count());
  while (replies.size() < commands.count()) {
    Io<Reply> read = connection_->read(deadline, interrupt);
    // The role is checked only on a new connection, so the next attempt needs one.
    if (!read && read.error().cause == Cause::not_master) drop();
    KLOCK_TRY(reply, std::move(read));
    if (reply.is_error()) {
      if (Fault meaning = fault_of(reply.text); concerns_all(meaning.cause, commands.count())) {
        // A server that lacks this slot may have that of a later request.
        if (meaning.cause == Cause::moved && idle_.keeps() &&
            (!owes_reply() || finish_owed(deadline, interrupt)))
          give_back_connection();
        // Drop the connection, so that the next attempt looks up the server again. But keep it if requests
        // are outstanding, because a release may have to follow them.
        if (!owes_reply()) drop();
        return Unexpected<Fault>(std::move(meaning));
      }
    }
    replies.push_back(std::move(reply));
  }
  return replies;
}

Io<std::vector<Reply>> Client::commands(const Pipeline& commands, Instant deadline, Interrupt interrupt) {
  return with_retry([&](Instant until) { return exchange(commands, until, interrupt); }, true, deadline,
                    interrupt);
}

Io<Reply> Client::command(const std::vector<std::string_view>& words, Instant deadline, Interrupt interrupt) {
  Pipeline out;
  out.add(words);
  KLOCK_TRY(replies, commands(out, deadline, interrupt));
  if (replies[0].is_error()) return Unexpected<Fault>(fault_of(replies[0].text));
  return std::move(replies[0]);
}

// Reads and discards the outstanding replies. Drops the connection if it turns out to be broken.
Io<void> Client::finish_owed(Instant deadline, Interrupt interrupt) {
  Io<Reply> last = connection_->read_last(deadline, interrupt);
  if (last) return {};
  if (!may_have_run(last.error().cause)) drop();
  return Unexpected<Fault>(std::move(last).error());
}

Io<std::vector<Reply>> Client::transact(const std::vector<std::string_view>& watched, const Pipeline& reads,
                                        const Act& act, bool in_order, Instant deadline,
                                        Interrupt interrupt) {
  // No UNWATCH is needed: a WATCH left over from an earlier call can abort the transaction only once, and we
  // then start again.
  Pipeline first;
  std::vector<std::string_view> watch{"WATCH"};
  watch.insert(watch.end(), watched.begin(), watched.end());
  first.add(watch);
  first.add(reads);
  const auto ask = [&](Instant until) -> Io<std::vector<Reply>> {
    for (;;) {
      if (in_order && owes_reply()) KLOCK_CHECK(finish_owed(until, interrupt));
      KLOCK_TRY(seen, exchange(first, until, interrupt));
      if (seen[0].is_error()) return Unexpected<Fault>(fault_of(seen[0].text));
      seen.erase(seen.begin());
      const Pipeline writes = act(seen);
      if (writes.count() == 0) return std::vector<Reply>();
      Pipeline transaction;
      transaction.add({"MULTI"});
      transaction.add(writes);
      transaction.add({"EXEC"});
      // The transaction must use the connection that sent the WATCH.
      KLOCK_TRY(answers, ask_here(transaction, until, interrupt));
      for (const Reply& answer : answers)
        if (answer.is_error()) return Unexpected<Fault>(fault_of(answer.text));
      Reply& executed = answers.back();
      if (executed.type == Reply::Type::nil) continue;
      if (executed.items.size() != writes.count()) return unexpected_reply();
      for (const Reply& answer : executed.items)
        if (answer.is_error()) return Unexpected<Fault>(fault_of(answer.text));
      return std::move(executed.items);
    }
  };
  return with_retry(ask, true, deadline, interrupt);
}

Io<std::int64_t> Client::await_replicas(std::size_t count, std::chrono::milliseconds limit, Instant deadline,
                                        Interrupt interrupt) {
  if (!connected()) return fault(Cause::closed, ErrorKind::unreachable, "the connection was lost");
  Request out;
  if (subscribed()) out.add(Asked::unsubscribe, {"UNSUBSCRIBE"});
  out.add(Asked::command, {"WAIT", std::to_string(count), std::to_string(limit.count())});
  KLOCK_CHECK(write_whole(out, deadline, interrupt));
  KLOCK_TRY(received, receive(deadline, interrupt));
  if (received.reply.is_error()) return Unexpected<Fault>(fault_of(received.reply.text));
  return received.reply.integer;
}

Io<void> Client::subscribe(Instant deadline, Interrupt interrupt) {
  Request out;
  out.add(Asked::subscribe, {"SUBSCRIBE", channel_});
  return write_whole(out, deadline, interrupt);
}

Io<std::string> Client::next_message(Instant until, Interrupt interrupt) {
  for (;;) {
    Io<Received> received = connection_->receive(until, interrupt);
    if (!received) {
      const Cause cause = received.error().cause;
      const bool harmless = cause == Cause::timeout || cause == Cause::interrupted;
      if (!harmless) drop();
      return Unexpected<Fault>(std::move(received).error());
    }
    auto& [asked, reply] = *received;
    if (is_push(reply, "message")) return std::move(reply.items[2].text);
    if (asked != Asked::subscribe) continue;
    if (subscribed()) return std::string();
    can_listen_ = can_listen_ && !forbids(reply.text);
    Fault meaning = fault_of(reply.text);
    if (meaning.cause != Cause::no_permission) drop();
    return Unexpected<Fault>(std::move(meaning));
  }
}

}  // namespace klock::redis
