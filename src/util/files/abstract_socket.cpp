// SPDX-License-Identifier: MIT
#include "util/files/abstract_socket.hpp"

#include <sys/socket.h>
#include <sys/un.h>

#include <cstddef>

namespace klock {
namespace {

Fd socket_at(const std::string& name, int type, int (*call)(int, const sockaddr*, socklen_t)) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::size_t size =
      offsetof(sockaddr_un, sun_path) + 1 + name.copy(address.sun_path + 1, sizeof address.sun_path - 1);
  Fd made(socket(AF_UNIX, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (made &&
      call(made.get(), reinterpret_cast<const sockaddr*>(&address), static_cast<socklen_t>(size)) != 0)
    made.reset();
  return made;
}

}  // namespace

Fd bind_abstract(const std::string& address, int type) {
  return socket_at(address, type, bind);
}

Fd connect_abstract(const std::string& address, int type) {
  return socket_at(address, type, connect);
}

std::optional<ucred> peer_of(const Fd& connection) {
  ucred peer{};
  socklen_t size = sizeof peer;
  if (!connection || getsockopt(connection.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0)
    return std::nullopt;
  return peer;
}

}  // namespace klock
