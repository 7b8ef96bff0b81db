// SPDX-License-Identifier: MIT
// Unix sockets with abstract addresses. Such an address needs no file, and ends with its socket. Every user
// in the same network namespace can see the address, connect to it, and bind it while it is free.
#pragma once

#include "util/fd.hpp"

#include <sys/socket.h>

#include <optional>
#include <string>

namespace klock {

// `type` is SOCK_STREAM or SOCK_DGRAM. The socket is non-blocking, and neither call blocks. An address is cut
// to 107 bytes. On failure the descriptor is not open.
Fd bind_abstract(const std::string& address, int type);
Fd connect_abstract(const std::string& address, int type);

// Who has called listen(2) at the other end of `connection`; nullopt if that is not open. The pid is 0 if
// that process is outside of our pid namespace.
std::optional<ucred> peer_of(const Fd& connection);

}  // namespace klock
