// SPDX-License-Identifier: MIT
// A Stream that is encrypted with TLS.
#pragma once

#include "net/stream.hpp"
#include "net/tls_context.hpp"

#include <memory>
#include <string>

namespace klock {

// Makes the TLS handshake over `socket`, and returns the encrypted stream. The server's certificate must be
// signed by an authority that `context` trusts, be valid now, and be for `name`, a host name or a numeric
// address (RFC 6125). Faults: interrupted, timeout, closed, tls. A tls fault is `refused` if either side
// rejects the other's certificate, and `protocol` if the server speaks no TLS or no version of ours. With TLS
// 1.3 the server checks our certificate after the handshake, so that fault comes with the first read().
Io<std::unique_ptr<Stream>> open_tls(const TlsContext& context, std::unique_ptr<Stream> socket,
                                     const std::string& name, Instant deadline, Interrupt interrupt);

}  // namespace klock
