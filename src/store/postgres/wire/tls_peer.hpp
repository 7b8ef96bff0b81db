// SPDX-License-Identifier: MIT
// Looks at the TLS session of a libpq connection. klock verifies the server itself, because libpq would parse
// every authority of a bundle for each connection, takes no directory, and does not say why it refuses.
#pragma once

#include "net/tls_context.hpp"

#include <string>

struct pg_conn;  // libpq's PGconn

namespace klock::postgres {

// Verifies the server's certificate as open_tls() would. An empty `name`
// accepts a certificate for any name. Call it after the handshake, and before libpq sends the login.
// Blocks while it reads files. Errors: refused.
Status verify_server(pg_conn* connection, const TlsContext& context, std::string name);

// Whether OpenSSL has bytes that libpq has not taken yet. poll(2) does not show these.
bool has_unread_tls(pg_conn* connection);

}  // namespace klock::postgres
