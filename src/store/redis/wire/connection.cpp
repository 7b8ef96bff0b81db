// SPDX-License-Identifier: MIT
#include "store/redis/wire/connection.hpp"

#include "net/dial.hpp"
#include "net/tls_stream.hpp"
#include "store/redis/wire/role_check.hpp"
#include "util/text/number.hpp"

#include <algorithm>
#include <array>

namespace klock::redis {
namespace {

constexpr std::string_view k_http = "HTTP/";
constexpr std::string_view k_tls_alert = "\x15\x03";
constexpr const char* k_user_without_password =
    "klock was given a user but no password; a password alone follows a colon, as in "
    "redis://:PASSWORD@HOST; or use KLOCK_PASSWORD_FILE, password-file or REDISCLI_AUTH";

// Recognises a server that is not Redis by the start of its answer. Some web servers send HTML without
// headers.
std::optional<Error> other_protocol(std::string_view start) {
  if (start.starts_with(k_tls_alert)) return wants_tls(ErrorKind::protocol);
  if (!start.starts_with(k_http) && !start.starts_with("<!") && !start.starts_with("<html"))
    return std::nullopt;
  return Error{ErrorKind::protocol, "the server does not speak the Redis protocol but HTTP",
               "use the host and port of Redis (usually 6379)"};
}

bool is_login(Asked asked) {
  return asked >= Asked::auth;
}

bool starts_subscription(Asked asked, const Reply& reply) {
  if (asked == Asked::exec) return is_push(reply.at(1), "subscribe");
  // If MULTI is refused, the commands run at once instead of being queued.
  return (asked == Asked::subscribe || asked == Asked::queued_subscribe) && is_push(reply, "subscribe");
}

// Sets up TLS before dialling, so that a wrong configuration is found before there is any traffic.
Io<std::unique_ptr<Stream>> open_stream(const RedisUrl& url, Instant deadline, Interrupt interrupt) {
  Result<TlsContext> context;
  if (url.tls) context = tls_context(*url.tls);
  if (!context) return Unexpected<Fault>(Fault{Cause::final, std::move(context).error()});
  KLOCK_TRY(socket, dial(url, deadline, interrupt));
  auto plain = std::make_unique<SocketStream>(std::move(socket));
  if (!url.tls) return plain;
  const std::string& name = url.tls->server_name.empty() ? url.host : url.tls->server_name;
  return open_tls(*context, std::move(plain), name, deadline, interrupt);
}

}  // namespace

bool is_push(const Reply& reply, std::string_view kind) {
  return reply.type == Reply::Type::array && reply.items.size() == 3 && reply.text_at(0) == kind;
}

std::string describe_endpoint(const RedisUrl& url) {
  const bool brackets = url.host.find(':') != std::string::npos;
  return (brackets ? "[" + url.host + "]" : url.host) + ":" + std::to_string(url.port);
}

bool is_same(const RedisUrl& a, const RedisUrl& b) {
  return a.host == b.host && a.port == b.port;
}

std::optional<std::uint16_t> port_of(std::string_view text) {
  const auto port = to_number<std::uint16_t>(text);
  if (port == 0) return std::nullopt;
  return port;
}

Instant silent_until(const RedisUrl& server, Instant deadline) {
  const auto patience = std::chrono::milliseconds(server.tls ? 600 : 300);
  return std::min<Instant>(deadline, BootClock::now() + patience);
}

Io<std::unique_ptr<Connection>> Connection::open(const RedisUrl& url, Login login, Instant deadline,
                                                 Interrupt interrupt) {
  std::unique_ptr<Connection> connection(new Connection(url));
  KLOCK_CHECK(connection->connect(deadline, interrupt));
  connection->prepare_login(login);
  return connection;
}

// Opens the stream, and prepares AUTH and SELECT to go before everything else.
Io<void> Connection::connect(Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(stream, open_stream(url_, deadline, interrupt));
  stream_ = std::move(stream);
  reader_.emplace();
  Pipeline credentials;
  // A URL with a user but no password logs in too: that user may need no password, and without AUTH we would
  // act as the default user.
  const bool logs_in = !url_.password.empty() || !url_.user.empty();
  if (logs_in && url_.user.empty()) credentials.add({"AUTH", password_.reveal()});
  if (logs_in && !url_.user.empty()) credentials.add({"AUTH", url_.user, password_.reveal()});
  if (url_.database != 0) credentials.add({"SELECT", std::to_string(url_.database)});
  credentials_ = credentials.bytes();
  // After a refused AUTH, the reply to SELECT is still listed as owed.
  if (url_.database != 0 && next_owed() != Asked::select) owed_.push_front(Asked::select);
  if (logs_in) owed_.push_front(Asked::auth);
  return {};
}

bool Connection::reuse(Login login) {
  const SoleUse use(user_);
  const auto unasked = read_reply(Instant(), {});
  if (unasked || unasked.error().cause != Cause::timeout) return false;
  prepare_login(login);
  return true;
}

void Connection::prepare_login(Login login) {
  kind_ = login;
  Pipeline words;
  if (login == Login::member) {
    // ASKING tests for a Cluster: every other server refuses it, and its effect ends with the next command.
    // HELLO tells the same to a user who may not send ASKING.
    words.add({"ASKING"});
    owed_.push_back(Asked::member);
    words.add({"HELLO", "2", "SETNAME", "klock"});
  } else {
    words.add({"CLIENT", "SETNAME", "klock"});
  }
  owed_.push_back(Asked::set_name);
  if (login == Login::master) {
    words.add({"ROLE"});
    owed_.push_back(Asked::role);
  } else if (login == Login::asking) {
    words.add({"ASKING"});
    owed_.push_back(Asked::member);
  }
  login_ = words.bytes();
}

void Connection::check_role(const RoleCheck& check, std::string_view probe_key) {
  if (kind_ == Login::asking) return;  // nothing may come between ASKING and the request
  on_stale_read_ = check.on_stale_read;
  Pipeline words;
  if (kind_ != Login::member && !check.in_cluster) {
    // HELLO needs no ACL right. INFO tells more, and also works on Redis 5, which has no HELLO.
    words.add({"HELLO", "2"});
    words.add({"INFO", "REPLICATION"});
  }
  words.add({"CLUSTER", "INFO"});
  if (!probe_key.empty()) words.add(probe_of(probe_key));
  login_ += words.bytes();
  owed_.insert(owed_.end(), words.count(), Asked::role_check);
}

void Connection::add_probe(Request& out, std::string_view key) const {
  out.add(Asked::probe, probe_of(key));
  // ASKING covers only the next command, so the request after the probe needs it again.
  if (kind_ == Login::asking) out.add(Asked::member, {"ASKING"});
}

Io<void> Connection::read_role(const Reply& reply) {
  if (hello_field(reply, "mode") == "sentinel")
    return Unexpected<Fault>(Fault{Cause::login, sentinel_as_server()});
  redirects_ |= hello_field(reply, "mode") == "cluster";
  const auto stale = why_stale(reply, redirects_);
  if (!stale) return {};
  if (!on_stale_read_) return Unexpected<Fault>(Fault{Cause::not_master, *stale});
  on_stale_read_(*stale);
  return {};
}

Io<void> Connection::write(const Request& request, Instant deadline, Interrupt interrupt) {
  const SoleUse use(user_);
  for (const Asked asked : request.asked) owed_.push_back(asked);
  return write_after_login(request.commands, request.anyway_at, deadline, interrupt);
}

Io<void> Connection::write(const Pipeline& commands, Instant deadline, Interrupt interrupt) {
  const SoleUse use(user_);
  for (std::size_t i = 0; i < commands.count(); ++i) owed_.push_back(Asked::command);
  return write_after_login(commands, k_never, deadline, interrupt);
}

// Sends AUTH and SELECT unless that has been done, and waits for their replies. Returns early at `anyway_at`.
Io<void> Connection::log_in(Instant anyway_at, Instant deadline, Interrupt interrupt) {
  while (!credentials_.empty() && BootClock::now() < anyway_at) {
    Io<void> step = stream_->write(std::exchange(credentials_, {}), deadline, interrupt);
    KLOCK_CHECK(step);
    while (step && (next_owed() == Asked::auth || next_owed() == Asked::select))
      step = read_login_step(std::min(anyway_at, deadline), interrupt);
    if (step || (step.error().cause == Cause::timeout && anyway_at < deadline)) break;
    if (step.error().cause != Cause::old_password) return step;
    // A server or a proxy may hang up after a refusal, so the new password gets a new stream.
    KLOCK_CHECK(connect(deadline, interrupt));
  }
  return {};
}

Io<void> Connection::write_after_login(const Pipeline& commands, Instant anyway_at, Instant deadline,
                                       Interrupt interrupt) {
  KLOCK_CHECK(log_in(anyway_at, deadline, interrupt));
  if (login_.empty()) return stream_->write(commands.bytes(), deadline, interrupt);
  const std::string bytes = std::exchange(credentials_, {}) + std::exchange(login_, {}) + commands.bytes();
  return stream_->write(bytes, deadline, interrupt);
}

Io<Received> Connection::receive(Instant deadline, Interrupt interrupt) {
  const SoleUse use(user_);
  while (is_login(next_owed())) KLOCK_CHECK(read_login_step(deadline, interrupt));
  return read_and_match(deadline, interrupt);
}

Io<Reply> Connection::read(Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(received, receive(deadline, interrupt));
  return std::move(received.reply);
}

Io<Reply> Connection::read_last(Instant deadline, Interrupt interrupt) {
  for (;;) {
    Io<Reply> reply = read(deadline, interrupt);
    if (!reply || !owes_reply()) return reply;
  }
}

void Connection::forget_login() {
  std::replace_if(owed_.begin(), owed_.end(), is_login, Asked::command);
}

Io<Received> Connection::read_and_match(Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(reply, read_reply(deadline, interrupt));
  // Without a subscription, a reply that looks like a published message is an ordinary list that happens to
  // begin with "message".
  if (owed_.empty() || (subscribed_ && is_push(reply, "message")))
    return Received{Asked::nothing, std::move(reply)};
  const Asked asked = owed_.front();
  owed_.pop_front();
  if (starts_subscription(asked, reply)) subscribed_ = true;
  if (asked == Asked::unsubscribe && !reply.is_error()) subscribed_ = false;
  return Received{asked, std::move(reply)};
}

// What an error reply to AUTH means. Providers refuse an expired token in words of their own, so every
// refusal asks for a renewed password.
Fault Connection::refusal_of_login(const std::string& error_reply) {
  Fault meaning = login_fault_of(error_reply);
  const std::string advice = url_.password.empty() ? k_user_without_password : password_.advice();
  const bool is_wrong =
      error_reply.starts_with("WRONGPASS") || error_reply.starts_with("ERR invalid password");
  if (is_wrong && !advice.empty()) meaning.error.hint = advice;
  if (meaning.error.kind == ErrorKind::refused && password_.renew()) meaning.cause = Cause::old_password;
  return meaning;
}

Io<void> Connection::read_login_step(Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(received, read_and_match(deadline, interrupt));
  const auto& [step, reply] = received;
  if (step == Asked::role_check) return read_role(reply);
  if (step == Asked::probe && !why_stale(reply, redirects_)) return {};
  if (step == Asked::role && !reply.is_error() && reply.text_at(0) != "master")
    return fault(Cause::later, ErrorKind::not_ready, "the server is not a master",
                 "is a failover in progress?");
  if (kind_ == Login::member && hello_field(reply, "mode") == "standalone")
    return fault(Cause::login, ErrorKind::config, "it is no Redis Cluster", "use redis:// with it");
  if (!reply.is_error()) return {};
  Fault meaning = step == Asked::auth ? refusal_of_login(reply.text) : fault_of(reply.text);
  const bool is_final = meaning.cause == Cause::final || meaning.cause == Cause::unknown_command;
  if (step != Asked::set_name && step != Asked::role && is_final) meaning.cause = Cause::login;
  meaning.error.is_of_login = true;
  if (step == Asked::member && meaning.cause == Cause::no_permission) return {};
  // It does no harm if the server refuses only to set our client name. But a refusal that it gives to every
  // command (NOAUTH, DENIED, too many clients) must be reported now, as the server may hang up after it.
  const bool name_alone = meaning.cause == Cause::no_permission ||
                          meaning.error.kind == ErrorKind::protocol || reply.text.starts_with("ERR unknown");
  // A refused ROLE is accepted in the same way: we then trust the Sentinels that the server is the master.
  if ((step == Asked::set_name || step == Asked::role) && name_alone) return {};
  return Unexpected<Fault>(meaning);
}

Io<Reply> Connection::read_reply(Instant deadline, Interrupt interrupt) {
  std::array<char, 16 * 1024> buffer;
  for (;;) {
    auto reply = reader_->next();
    if (!reply)
      return Unexpected<Fault>(Fault{Cause::final, other_protocol(first_bytes_).value_or(reply.error())});
    if (reply->has_value()) return std::move(**reply);
    auto size = stream_->read(buffer, deadline, interrupt);
    const bool is_plain_tcp = !url_.tls && url_.socket_path.empty();
    if (!size && size.error().cause == Cause::closed && is_plain_tcp && first_bytes_.empty())
      size.error().error.hint = "is it restarting, did a proxy hang up, or does it need TLS (rediss://)?";
    if (!size) return Unexpected<Fault>(std::move(size).error());
    first_bytes_.append(buffer.data(), std::min(*size, k_http.size() - first_bytes_.size()));
    reader_->feed(buffer.data(), *size);
  }
}

}  // namespace klock::redis
