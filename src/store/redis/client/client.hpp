// SPDX-License-Identifier: MIT
// Runs scripts and commands on the Redis server that is in charge, with reconnection, retries and
// redirection, and listens for published messages.
#pragma once

#include "store/redis/client/route.hpp"
#include "store/redis/schema/script.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace klock::redis {

class ClusterEventBuffer;
class ScriptPipeline;
struct QueuedCall;

// A script with its keys and arguments. The views must stay valid until the call has returned.
struct ScriptCall {
  const Script& script;
  std::vector<std::string_view> keys;
  // The index, the log and the statistics (LockKeys::common()). The script gets them after `keys`.
  std::vector<std::string_view> common_keys;
  std::vector<std::string_view> arguments;
  // Subscribe to the client's channel in the same transaction, so that no message that is published after the
  // script has run can be missed.
  bool subscribe = false;
  bool patient = true;  // retry while the slot is being moved (Cause::split)
  // Send a probe (role_check.hpp) before the script, and fail if the probe shows that the server may be out
  // of date. If the probe's refusal is for too few replicas, the fault is Cause::login, and a server before
  // Redis 6.2.7 has run the script all the same.
  bool probe = false;
  bool must_run = false;  // the script must run even if no answer gets through; see call_in_order()
  // The script nearly always writes to the common keys. On a Cluster the client then connects to their server
  // while it waits for the script's answer.
  bool logs = false;
  bool may_await_replicas = false;  // the client keeps its connection for await_replicas()
  Duration time_to_log{};           // on a Cluster; see ClusterEventBuffer::write()
};

// The call of the script that takes these arguments, such as a scripts::Acquire.
template <class Arguments>
ScriptCall script_call(const Arguments& arguments, std::vector<std::string_view> keys,
                       std::vector<std::string_view> common_keys = {}) {
  return {Arguments::k_script, std::move(keys), std::move(common_keys), arguments.argv()};
}

// Runs scripts over a connection of its own, which it opens when needed, and listens on one channel between
// calls. It finds out whether it can use the script cache, pub/sub and the keys that all locks share (index,
// log and statistics), and works without those that it cannot use.
//
// Every call returns by its deadline, and at once when interrupted. On a Cluster a script's call may take 300
// ms more, even when interrupted, to write the index, the log and the statistics to their own server. One
// thread at a time may use a client.
class Client {
 public:
  // `key` is one of the keys that the client will work on; on a Cluster it selects the server. `check` is
  // applied to each new connection. A client with `idle` takes its connections from there, and leaves them
  // there; it must not use transact().
  Client(const Topology& topology, std::string_view key, std::string channel = {},
         std::optional<RoleCheck> check = {}, const IdleConnections& idle = {});
  ~Client();

  // Sends the script without waiting for the answer. The next call() must be for the same script, and reads
  // that answer.
  void begin(const ScriptCall& call, Instant deadline, Interrupt interrupt);

  // Runs the script and returns its answer. If the connection breaks, the script is sent again over a new one
  // (see sent_again()): once, or until the deadline if another server may have taken over (see Route).
  // Temporary refusals such as LOADING are retried until the deadline. Any other fault ends this call, and
  // the next call uses a new connection. After a lost answer the script's text is sent, because that answer
  // may have been NOSCRIPT.
  Io<Reply> call(const ScriptCall& call, Instant deadline, Interrupt interrupt);

  // Like call(), with two more promises, which a release needs.
  // - The script runs after everything sent before, even when a reply is still owed. An interrupted call may
  //   yet have its effect, which must not come after the release.
  // - The script runs even if the server has not cached it and no answer gets through. Its text is sent at
  //   once if time is short, else after a second of silence at most. The wait for the answer to the login has
  //   the same limit.
  // So the script must do no harm if it runs twice, as another user or in another database.
  Io<Reply> call_in_order(ScriptCall call, Instant deadline, Interrupt interrupt);
  // Leaves the script to `pipeline`. The next call() or call_in_order() must be for the same script, and
  // takes its answer from there. From then on the client keeps no connection between two calls.
  void queue(std::shared_ptr<ScriptPipeline> pipeline, const ScriptCall& call, std::size_t replicas = 0);
  // Whether the last answer has come from the pipeline.
  bool was_pipelined() const { return was_pipelined_; }

  // These three are for ScriptPipeline. call_all() sends the scripts in one write, retries like call(), and
  // returns the answer to each. finish_calls() must follow. turn_to() follows a fault with Cause::moved.
  Io<std::vector<Io<Reply>>> call_all(std::span<const ScriptCall* const> calls, Instant deadline,
                                      Interrupt interrupt);
  void finish_calls(Interrupt interrupt);
  bool turn_to(const Fault& moved) { return route().redirect(moved); }

  // Makes call_in_order() always send the script's text at once, for a caller that might not wait for the
  // answer.
  void expect_no_second_try() { has_one_try_ = true; }

  // Sends plain commands in one write. Returns the replies in order, including error replies. Retries like
  // call().
  Io<std::vector<Reply>> commands(const Pipeline& commands, Instant deadline, Interrupt interrupt);
  // Sends one command. An error reply becomes a fault.
  Io<Reply> command(const std::vector<std::string_view>& words, Instant deadline, Interrupt interrupt);

  // For use without scripts: sends `reads` under a WATCH of the `watched` keys, passes the answers to `act`,
  // and runs the commands that `act` returns in a transaction. Starts again if a watched key has changed
  // meanwhile. Returns the transaction's answers, or none if `act` has nothing to write. Retries like call().
  // With `in_order` it first waits for the replies to all earlier requests.
  using Act = std::function<Pipeline(const std::vector<Reply>& seen)>;
  Io<std::vector<Reply>> transact(const std::vector<std::string_view>& watched, const Pipeline& reads,
                                  const Act& act, bool in_order, Instant deadline, Interrupt interrupt);

  // Waits at most `limit` until `count` replicas have this connection's writes (WAIT), and returns how many
  // have. Ends the subscription.
  Io<std::int64_t> await_replicas(std::size_t count, std::chrono::milliseconds limit, Instant deadline,
                                  Interrupt interrupt);

  // Subscribes to the client's channel on an idle connection. next_message() returns "" for the confirmation.
  Io<void> subscribe(Instant deadline, Interrupt interrupt);

  // Waits for the next message on the client's channel. After a timeout the connection is still usable. A
  // refused subscription gives Cause::no_permission; can_listen() is then false, and the connection is still
  // usable too.
  Io<std::string> next_message(Instant until, Interrupt interrupt);

  // When the last script or pipeline of commands was sent, whether or not it has been answered.
  Instant sent_at() const { return sent_at_; }
  // Whether the last request was sent more than once, so that an earlier copy may have had its effect too.
  bool sent_again() const { return sent_again_; }
  std::size_t connections() const { return connections_; }  // how many it has opened or taken
  bool connected() const { return connection_ != nullptr && !connection_->owes_reply(); }
  bool subscribed() const { return connected() && connection_->subscribed(); }
  const Topology& topology() const { return topology_; }
  bool can_listen() const { return can_listen_; }
  // Why scripts are not available; nullopt: they are, as far as we know.
  const std::optional<Error>& no_scripts() const { return no_scripts_; }
  // Whether the index, the log and the statistics need a request apart from the lock's keys. That is so on
  // every Cluster, as they may lie in another slot.
  bool splits_keys() const { return route().splits_keys(); }
  // Whether another server may take over, so that listening to this one is not enough.
  bool may_change() const { return route().may_change(); }
  // Whether the client is subscribed, or has sent SUBSCRIBE and awaits the confirmation.
  bool listening() const {
    return subscribed() || (owes_reply() && connection_->next_owed() == Asked::subscribe);
  }
  // Closes the connection, so that the next call() sends its own script and does not read the answer to
  // begin().
  void drop_begun();
  // Leaves the connection to other clients until the next request.
  void give_back_connection() { idle_.give_back(std::move(connection_)); }

 private:
  // The workarounds that have been tried for one call of a script. Each is tried only once.
  struct Tried {
    bool new_connection = false;
    bool new_password = false;
    bool no_transaction = false;
    bool text = false;
  };

  Route& route() const;
  bool owes_reply() const { return connection_ != nullptr && connection_->owes_reply(); }
  Io<Reply> exchange(const ScriptCall& call, Instant deadline, Interrupt interrupt);
  std::optional<Io<Reply>> queued_answer(Instant deadline, Interrupt interrupt);
  Io<void> send_all(std::span<const ScriptCall* const> calls, Instant deadline, Interrupt interrupt);
  Io<std::vector<Io<Reply>>> exchange_all(std::span<const ScriptCall* const> calls, Instant deadline,
                                          Interrupt interrupt);
  Io<void> send(const ScriptCall& call, Tried tried, Instant deadline, Interrupt interrupt);
  template <class Commands>
  Io<void> write_whole(const Commands& out, Instant deadline, Interrupt interrupt);
  Io<Received> receive(Instant deadline, Interrupt interrupt);
  Io<Received> receive_or_repeat(const ScriptCall& call, Instant deadline, Interrupt interrupt);
  Io<std::vector<Reply>> exchange(const Pipeline& commands, Instant deadline, Interrupt interrupt);
  Io<std::vector<Reply>> ask_here(const Pipeline& commands, Instant deadline, Interrupt interrupt);
  Io<void> finish_owed(Instant deadline, Interrupt interrupt);
  Io<void> ensure_connection(bool with_probe, Instant deadline, Interrupt interrupt);
  Io<Reply> answer_of(const ScriptCall& call, Reply&& reply);
  void add_script(Request& out, Asked asked, const ScriptCall& call, bool with_text) const;
  bool gives_up_transaction(const Received& received, Tried& tried);
  bool adapt(const Fault& fault, Tried& tried);
  void drop();
  void explain_closed(Error& error, Instant deadline, Interrupt interrupt);
  bool redirect(Fault& fault, int& redirections);
  template <class Ask>
  auto with_retry(const Ask& ask, bool wait_for_split, Instant deadline, Interrupt interrupt)
      -> decltype(ask(deadline));

  const Topology topology_;
  const IdleConnections idle_;
  const std::string key_;
  mutable std::unique_ptr<Route> route_;              // see route()
  std::unique_ptr<ClusterEventBuffer> event_buffer_;  // on a Cluster; created when first needed
  const std::string channel_;
  const std::string probe_key_;  // see probe_of()
  const std::optional<RoleCheck> role_check_;
  std::unique_ptr<Connection> connection_;
  // The result of sending a script whose answer is still to be read. The next exchange() for a script reads
  // that answer instead of sending. Set by begin(), and when we keep waiting for a silent server.
  std::optional<Io<void>> begun_;
  std::shared_ptr<ScriptPipeline> pipeline_;
  std::shared_ptr<QueuedCall> queued_;
  bool was_pipelined_ = false;
  Instant sent_at_{};
  bool sent_again_ = false;
  std::size_t connections_ = 0;
  bool has_one_try_ = false;

  // What we have learnt of the server.
  bool with_text_ = false;  // send EVAL, not EVALSHA, until it is answered: the script may not be cached
  std::set<const Script*> cached_;  // the scripts whose text call_all() has sent
  bool was_refused_ = false;        // our last write had a permanent error, such as a refused login
  bool can_listen_ = true;
  std::optional<Error> no_scripts_;
  // Whether explain_hang_up() may still run. It runs once at most, and never after a request has succeeded or
  // call_in_order() was called.
  bool may_examine_hang_up_ = true;
  std::optional<Error> hang_up_;  // the result of explain_hang_up()
  // Selects from k_common_counts how many common keys a script gets. It grows with each refusal for lack of a
  // right.
  std::size_t left_out_ = 0;
};

}  // namespace klock::redis
