// SPDX-License-Identifier: MIT
#pragma once

#include "store/redis/client/route.hpp"
#include "store/redis/schema/script.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

class ClusterEventBuffer;

// A script with what it works on. The views must stay valid until the call has returned.
struct ScriptCall {
  const Script& script;
  std::vector<std::string_view> keys;
  std::vector<std::string_view> common_keys;  // of index, log and statistics, which come last (LockKeys)
  std::vector<std::string_view> arguments;
  // Subscribe to the client's channel in the same transaction: nothing published after the script has run is
  // missed.
  bool subscribe = false;
  bool patient = true;  // false: Cause::split is final
  // Fail if the server refuses plain writes (role_check.hpp). Before Redis 6.2.7 the script has run all the
  // same, whatever min-replicas-to-write says: Cause::login.
  bool probe = false;
  bool must_run = false;  // even if no answer gets through; see Client::call_in_order()
};

// Runs scripts over a connection of its own, opened when needed, and listens on one channel in between. Knows
// which of the server's abilities (script cache, pub/sub, the keys of log and index) are available, and works
// without the others. Every call returns by its deadline, and at once when interrupted; on a Cluster the
// notes for index, log and statistics, which go to another server, may take 300 ms more in both cases. One
// thread at a time.
class Client {
 public:
  // `key`: one of those that it works on, see make_route(). `check`: for each new connection.
  Client(const Topology& topology, std::string_view key, std::string channel = {},
         std::optional<RoleCheck> check = {});
  ~Client();

  // Sends without waiting for the answer; the next call() must be for the same script, and then reads it.
  void begin(const ScriptCall& call, Instant deadline, Interrupt interrupt);

  // Runs the script and returns its answer. A broken connection is replaced and the script is sent again (see
  // sent_again()): once, or until the deadline if another server may have taken over (Route). LOADING and the
  // like are retried until the deadline. A fault ends this call; the next call uses a new connection. After a
  // lost answer, which may have been NOSCRIPT, the script's text is sent.
  Io<Reply> call(const ScriptCall& call, Instant deadline, Interrupt interrupt);

  // Like call(), but the script runs after everything sent before, even when a reply is still owed (an
  // interrupted call may yet have its effect, which must not come after the release). It also runs
  // when the server lacks it and no answer gets through: its text is sent at once if time is short, else
  // after a second of silence at most. Nor does it wait longer for the answer to a login. So it must do no
  // harm when it runs twice, as another user or in another database.
  Io<Reply> call_in_order(ScriptCall call, Instant deadline, Interrupt interrupt);
  // From now on call_in_order() sends the text at once: for a caller that might not wait for the answer.
  void expect_no_second_try() { has_one_try_ = true; }

  // Sends plain commands in one write. Returns the replies in order, including error replies. Retries like
  // call().
  Io<std::vector<Reply>> commands(const Pipeline& commands, Instant deadline, Interrupt interrupt);
  // Sends one command. An error reply becomes a fault.
  Io<Reply> command(const std::vector<std::string_view>& words, Instant deadline, Interrupt interrupt);

  // For use without scripts: sends `look` under a WATCH of these keys, passes the answers to `act`, and runs
  // its commands in a transaction. Starts again if one of the keys has changed meanwhile. Returns the
  // transaction's answers; none if `act` has nothing to write. Retries like call(); `in_order` as in
  // call_in_order().
  using Act = std::function<Pipeline(const std::vector<Reply>& seen)>;
  Io<std::vector<Reply>> transact(const std::vector<std::string_view>& watched, const Pipeline& look,
                                  const Act& act, bool in_order, Instant deadline, Interrupt interrupt);

  // Waits at most `limit` until `count` replicas have this connection's writes (WAIT), and returns how many
  // have. Ends the subscription.
  Io<std::int64_t> await_replicas(std::size_t count, std::chrono::milliseconds limit, Instant deadline,
                                  Interrupt interrupt);

  // Starts listening on an idle connection; the confirmation comes as a message "".
  Io<void> subscribe(Instant deadline, Interrupt interrupt);

  // The next message for us. A timeout does no harm. A refused subscription ends as Cause::no_permission,
  // after which can_listen() is false and the connection is good.
  Io<std::string> next_message(Instant until, Interrupt interrupt);

  // The send time of the last answered request.
  Instant sent_at() const { return sent_at_; }
  // Whether the request was repeated, so that the first one may have had its effect too.
  bool sent_again() const { return sent_again_; }
  bool connected() const { return connection_ != nullptr && !connection_->owes_reply(); }
  bool subscribed() const { return connected() && connection_->subscribed(); }
  bool can_listen() const { return can_listen_; }
  // Why scripts are not available; nullopt: they are, as far as we know.
  const std::optional<Error>& no_scripts() const { return no_scripts_; }
  // Whether the keys of the prefix lie elsewhere than the lock's.
  bool splits_keys() const { return route_->splits_keys(); }
  // Whether another server may take over, so that listening to this one is not enough.
  bool may_change() const { return route_->may_change(); }
  // A subscription exists or has been asked for.
  bool listening() const {
    return subscribed() || (owes_reply() && connection_->next_owed() == Asked::subscribe);
  }
  // Forgets what begin() sent.
  void drop_begun();

 private:
  // What has been tried to get one script through.
  struct Tried {
    bool new_connection = false;
    bool no_transaction = false;
    bool text = false;
  };

  bool owes_reply() const { return connection_ != nullptr && connection_->owes_reply(); }
  Io<Reply> exchange(const ScriptCall& call, Instant deadline, Interrupt interrupt);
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
  const std::unique_ptr<Route> route_;
  std::unique_ptr<ClusterEventBuffer> event_buffer_;  // on a Cluster, once there is something to note
  const std::string channel_;
  const std::string probe_key_;  // see probe_of()
  const std::optional<RoleCheck> role_check_;
  std::unique_ptr<Connection> connection_;
  std::optional<Io<void>> begun_;  // the result of begin(); the next call() reads the answer
  Instant sent_at_{};
  bool sent_again_ = false;
  bool has_one_try_ = false;

  // What we have learnt of the server.
  bool with_text_ = false;    // it may lack the script: EVAL instead of EVALSHA, until that has been answered
  bool was_refused_ = false;  // our last login
  bool can_listen_ = true;
  std::optional<Error> no_scripts_;
  bool may_examine_hang_up_ = true;  // only until the first call succeeds
  std::optional<Error> hang_up_;     // the result of explain_hang_up()
  std::size_t left_out_ = 0;         // how many kinds of common keys we do not send
};

}  // namespace klock::redis
