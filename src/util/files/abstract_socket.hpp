// SPDX-License-Identifier: MIT
// Unix sockets with abstract addresses. Such an address needs no file, and ends with its socket. Every user
// in the same network namespace can see the address, connect to it, and bind it while it is free.
#pragma once

#include "util/fd.hpp"

#include <string>

namespace klock {

// `type` is SOCK_STREAM or SOCK_DGRAM. The socket is non-blocking, and neither call blocks. An address is cut
// to 107 bytes. On failure the descriptor is not open.
Fd bind_abstract(const std::string& address, int type);
Fd connect_abstract(const std::string& address, int type);

}  // namespace klock
