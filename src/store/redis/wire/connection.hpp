// SPDX-License-Identifier: MIT
// One connection to a Redis server: the login, and the matching of replies to the commands that were sent.
#pragma once

#include "config/url/store_url.hpp"
#include "net/stream.hpp"
#include "store/redis/wire/protocol.hpp"
#include "store/redis/wire/reply.hpp"
#include "util/clock.hpp"
#include "util/interrupt.hpp"
#include "util/threads/sole_use.hpp"

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

// What a new connection requires of the server before any other reply counts.
//   plain:  only that the login succeeds.
//   master: the server must be a master.
//   member: the server must belong to a Cluster.
//   asking: the server must accept ASKING, as the first request is for a slot that is being moved to it.
enum class Login { plain, master, member, asking };

// Asks for a check of the server's role (role_check.hpp). The check runs on the connection that is in use,
// because one host name may lead to several servers. It costs no round trip. A server that does not report
// its role is trusted.
struct RoleCheck {
  // Called with the reason why the server's answers may be out of date. If it is not set, such a server gives
  // a fault (Cause::not_master).
  std::function<void(const Error&)> on_stale_read = {};
  bool in_cluster = false;  // the server is part of a Cluster, although we connect to it directly
};

// "host:port", for messages.
std::string describe_endpoint(const RedisUrl& url);
// Whether both URLs have the same host and port. Hosts are compared as text, without a lookup.
bool is_same(const RedisUrl& a, const RedisUrl& b);
// Parses a port number from a server's reply. nullopt: it is not a valid port.
std::optional<std::uint16_t> port_of(std::string_view text);
// When to give up on a silent server and try the next of several equivalent ones: in 300 ms, or in 600 ms
// with TLS, whose handshake takes a round trip or two more. Never later than `deadline`.
Instant silent_until(const RedisUrl& server, Instant deadline);

// What a reply is the answer to.
enum class Asked : std::uint8_t {
  nothing,     // not a reply, such as a published message
  command,     // a plain command or a script
  repetition,  // the previous script, sent again with its text
  subscribe,
  unsubscribe,
  // A script and a subscription in one transaction:
  multi,
  queued_script,
  queued_subscribe,
  exec,
  // The login and the probe, which the connection deals with itself:
  auth,
  select,
  set_name,
  role,        // ROLE, for Login::master
  role_check,  // any of the commands that check_role() adds
  probe,       // the write that add_probe() adds
  member       // ASKING, for Login::member and Login::asking
};

// Commands that are sent in one write. `asked` has one entry for each command.
struct Request {
  Pipeline commands;
  std::vector<Asked> asked;
  // From this time on the request is written even if the login has no answer yet. Set it only for a request
  // that does no harm if it runs as another user or in another database.
  Instant anyway_at = k_never;

  void add(Asked what, const std::vector<std::string_view>& words) {
    commands.add(words);
    asked.push_back(what);
  }
};

struct Received {
  Asked asked;
  Reply reply;
};

// Whether `reply` is a pub/sub notification of this kind: "message", "subscribe" or "unsubscribe".
bool is_push(const Reply& reply, std::string_view kind);

// A stream of commands and replies to one server. It logs in (AUTH, SELECT) before the first write, because
// after a refused login the server would run the next commands as another user or in another database
// (Request::anyway_at limits that wait). If the server refuses a password that has been renewed, the
// connection is made again, unnoticed by the caller. The first write also sets our client name, and asks for
// the role where that matters. Every call returns by its deadline and at once when interrupted, except while
// it reads a password again (LoginPassword::renew()).
//
// Each command has one reply, and replies come in order: a queue of what was asked tells what each reply
// answers, however late it comes. So a read that timed out or was interrupted can be taken up again. After a
// failed write the connection is of no use. A connection listens on one channel at most.
class Connection {
 public:
  // Connects, including the TLS handshake, by the deadline. Faults: those of dial(), tls_context() and
  // open_tls(). A server that does not meet `login` shows only later, as a fault of read(): Cause::later if
  // it is not a master, and Cause::login if it is not in a Cluster.
  static Io<std::unique_ptr<Connection>> open(const RedisUrl& url, Login login, Instant deadline,
                                              Interrupt interrupt);

  // Makes this connection act like a new one from open(), but without AUTH and SELECT. Returns false if the
  // server has hung up. Does not block. Precondition: !owes_reply().
  bool reuse(Login login);
  const std::string& endpoint() const { return endpoint_; }  // see describe_endpoint()

  // Adds the role check to the login, with a probe unless `probe_key` is empty. Precondition: nothing has
  // been written since open() or reuse().
  void check_role(const RoleCheck& check, std::string_view probe_key);
  // Adds a probe (role_check.hpp) to `out`. If the answer shows that the server may be out of date, receive()
  // returns a fault.
  void add_probe(Request& out, std::string_view key) const;

  // Faults: those of Stream::write(); the first time also those of receive().
  Io<void> write(const Request& request, Instant deadline, Interrupt interrupt);
  // Writes plain commands; each of them counts as an Asked::command.
  Io<void> write(const Pipeline& commands, Instant deadline, Interrupt interrupt);

  // Returns the next reply, which may be an error reply. The replies to the login are checked and skipped.
  // Faults: those of Stream::read(), a refused login, and a violation of the protocol. Only a request with
  // `anyway_at` can get Cause::old_password.
  Io<Received> receive(Instant deadline, Interrupt interrupt);
  // Like receive(), for callers that have sent plain commands only.
  Io<Reply> read(Instant deadline, Interrupt interrupt);
  // Returns the reply to the last command written, and skips all earlier replies. Precondition: owes_reply().
  Io<Reply> read_last(Instant deadline, Interrupt interrupt);

  // Stops checking the outstanding replies to the login and to probes: they now count as replies to plain
  // commands.
  void forget_login();

  bool owes_reply() const { return !owed_.empty(); }
  Asked next_owed() const { return owed_.empty() ? Asked::nothing : owed_.front(); }
  // Whether the connection is subscribed to a channel, according to the replies read so far.
  bool subscribed() const { return subscribed_; }

 private:
  explicit Connection(const RedisUrl& url)
      : url_(url), endpoint_(describe_endpoint(url)), password_(url.password, endpoint_) {}
  Io<void> connect(Instant deadline, Interrupt interrupt);
  Io<void> log_in(Instant anyway_at, Instant deadline, Interrupt interrupt);
  Fault refusal_of_login(const std::string& error_reply);
  void prepare_login(Login login);
  Io<Reply> read_reply(Instant deadline, Interrupt interrupt);
  Io<void> write_after_login(const Pipeline& commands, Instant anyway_at, Instant deadline,
                             Interrupt interrupt);
  Io<Received> read_and_match(Instant deadline, Interrupt interrupt);
  Io<void> read_login_step(Instant deadline, Interrupt interrupt);
  Io<void> read_role(const Reply& reply);

  const RedisUrl url_;
  const std::string endpoint_;
  SoleUse::Owner user_;
  LoginPassword password_;
  std::unique_ptr<Stream> stream_;
  Login kind_ = Login::plain;
  std::function<void(const Error&)> on_stale_read_;
  bool redirects_ = false;             // the server has turned out to be part of a Cluster
  std::optional<ReplyReader> reader_;  // set by connect()
  std::string first_bytes_;            // the server's first bytes, which show what protocol it speaks
  std::string credentials_;            // the encoded AUTH and SELECT; empty once they are written
  std::string login_;                  // the other encoded login commands; written with the first request
  std::deque<Asked> owed_;             // the replies that are to come, oldest first
  bool subscribed_ = false;
};

}  // namespace klock::redis
