// SPDX-License-Identifier: MIT
#include "store/redis/wire/disconnect.hpp"

#include "net/dial.hpp"
#include "store/redis/wire/connection.hpp"

#include <algorithm>
#include <array>

namespace klock::redis {
namespace {

constexpr Duration k_longest_explaining = std::chrono::milliseconds(500);

// Sends PING; any answer counts as success. It uses no Connection, because a proxy may reject the commands
// that a Connection sends at login.
Io<void> bare_ping(const RedisUrl& url, Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(socket, dial(url, deadline, interrupt));
  SocketStream stream(std::move(socket));
  Pipeline out;
  out.add({"PING"});
  KLOCK_CHECK(stream.write(out.bytes(), deadline, interrupt));
  std::array<char, 256> answer{};
  KLOCK_CHECK(stream.read(answer, deadline, interrupt));
  return {};
}

// Whether the port speaks TLS. A handshake that fails because either side refuses a certificate also proves
// that it does. nullopt: no clear answer.
std::optional<bool> speaks_tls(RedisUrl url, Instant deadline, Interrupt interrupt) {
  if (!url.socket_path.empty()) return false;
  url.tls = TlsSettings{};
  const auto opened = Connection::open(url, Login::plain, deadline, interrupt);
  if (opened) return true;
  const Fault& why = opened.error();
  if (why.cause == Cause::tls && why.error.kind == ErrorKind::refused) return true;
  if (why.cause == Cause::closed) return false;
  return std::nullopt;
}

}  // namespace

std::optional<Error> explain_hang_up(const RedisUrl& url, Instant deadline, Interrupt interrupt) {
  if (url.tls) return std::nullopt;
  const Instant now = BootClock::now();
  const Instant until = now + std::min(k_longest_explaining, (deadline - now) / 4);
  const Io<void> pong = bare_ping(url, until, interrupt);
  if (pong)
    return Error{ErrorKind::unreachable, "the server closed the connection, although it answers PING",
                 "if it is a proxy that rejects some commands, such as twemproxy, connect to Redis directly"};
  if (pong.error().cause != Cause::closed) return std::nullopt;
  const std::optional<bool> tls = speaks_tls(url, until, interrupt);
  if (!tls) return std::nullopt;
  if (*tls) return wants_tls(ErrorKind::unreachable);
  return Error{ErrorKind::unreachable, "the server closed the connection without an answer",
               "if it is a proxy or a tunnel, check the Redis server behind it"};
}

}  // namespace klock::redis
