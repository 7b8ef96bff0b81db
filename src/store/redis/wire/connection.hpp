// SPDX-License-Identifier: MIT
#pragma once

#include "config/url/store_url.hpp"
#include "net/stream.hpp"
#include "store/redis/wire/protocol.hpp"
#include "store/redis/wire/reply.hpp"
#include "util/clock.hpp"
#include "util/interrupt.hpp"

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

// What a new connection requires before any other reply counts. plain: only the login. master: the server
// must be a master. member: it must belong to a Cluster. asking: the first request is for a slot that is
// being moved to it (ASKING).
enum class Login { plain, master, member, asking };

// Checks a server's standing (role_check.hpp) on the connection that is in use, because one name may lead to
// several servers. It costs no round trip. A server that does not report its standing is trusted.
struct RoleCheck {
  // Called with the reason why the server may be out of date. Empty: that is a fault (not_master).
  std::function<void(const Error&)> on_stale_read = {};
  bool in_cluster = false;  // though it is reached by its own address
};

// "host:port", for messages.
std::string describe_endpoint(const RedisUrl& url);
// Whether both name the same host and port.
bool is_same(const RedisUrl& a, const RedisUrl& b);
// A port as servers write it; nullopt: not a valid port.
std::optional<std::uint16_t> port_of(std::string_view text);
// When to turn to the next of several equivalent servers: 300 ms, 600 with TLS, whose handshake is a round
// trip or two more.
Instant silent_until(const RedisUrl& server, Instant deadline);

// What a reply is the answer to.
enum class Asked : std::uint8_t {
  nothing,     // not a reply, such as a published message
  command,     // or script
  repetition,  // of the script before it, with its text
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
  role,
  standing,
  probe,
  member
};

// Commands to be written at once, with what each of them asks.
struct Request {
  Pipeline commands;
  std::vector<Asked> asked;
  // From this time on it is written even if the login has no answer yet. Only for requests that are harmless
  // as another user or in another database.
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
// after a refused login the server would run the next commands as another user or in another database. The
// first write also sets our client name, and asks for the role where that matters. Every call returns by its
// deadline and at once when interrupted.
//
// Each command has one reply, and replies come in order: a queue of what was asked tells what each one
// answers, however late it comes. So a read that timed out or was interrupted can be taken up again. After a
// failed write the connection is of no use. It listens on one channel at most.
class Connection {
 public:
  // Faults: those of dial(); of tls_context() and open_tls(), which the deadline covers too. A server that is
  // not a master, or not in a Cluster, shows as a fault (later, login) in read().
  static Io<std::unique_ptr<Connection>> open(const RedisUrl& url, Login login, Instant deadline,
                                              Interrupt interrupt);

  // Adds it to the login, with a probe unless `probe_key` is empty. Precondition: nothing has been written.
  void check_role(const RoleCheck& check, std::string_view probe_key);
  // Adds a probe (role_check.hpp) to `out`. If it puts the server in doubt, that is a fault of receive().
  void add_probe(Request& out, std::string_view key) const;

  // Faults: those of Stream::write(); the first time also those of receive().
  Io<void> write(const Request& request, Instant deadline, Interrupt interrupt);
  // Each of them is an Asked::command.
  Io<void> write(const Pipeline& commands, Instant deadline, Interrupt interrupt);

  // The next reply after those to the login; it may be an error reply. Faults: those of Stream::read();
  // login; protocol.
  Io<Received> receive(Instant deadline, Interrupt interrupt);
  // The same, for callers that have sent plain commands only.
  Io<Reply> read(Instant deadline, Interrupt interrupt);
  // The reply to what was written last; all before it is passed over. Precondition: owes_reply().
  Io<Reply> read_last(Instant deadline, Interrupt interrupt);

  // From now on the answers to the login are replies like any other.
  void forget_login();

  bool owes_reply() const { return !owed_.empty(); }
  Asked next_owed() const { return owed_.empty() ? Asked::nothing : owed_.front(); }
  // According to the replies read so far.
  bool subscribed() const { return subscribed_; }

 private:
  Connection(std::unique_ptr<Stream> stream, Login kind) : stream_(std::move(stream)), kind_(kind) {}
  Io<Reply> read_reply(Instant deadline, Interrupt interrupt);
  Io<void> write_after_login(const Pipeline& commands, Instant anyway_at, Instant deadline,
                             Interrupt interrupt);
  Io<Received> read_and_match(Instant deadline, Interrupt interrupt);
  Io<void> read_login_step(Instant deadline, Interrupt interrupt);
  Io<void> read_role(const Reply& reply);

  const std::unique_ptr<Stream> stream_;
  const Login kind_;
  std::function<void(const Error&)> on_stale_read_;
  bool redirects_ = false;  // it has turned out to be part of a Cluster
  ReplyReader reader_;
  bool plain_tcp_ = false;    // neither TLS nor a Unix socket
  std::string first_bytes_;   // from the server; they show which protocol it speaks
  std::string credentials_;   // still to be written, and answered, before anything else
  std::string login_advice_;  // RedisUrl::login_advice
  std::string login_;         // still to be written, with the first request
  std::deque<Asked> owed_;    // the replies that are to come, oldest first
  bool subscribed_ = false;
};

}  // namespace klock::redis
