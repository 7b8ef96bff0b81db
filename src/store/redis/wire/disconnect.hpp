// SPDX-License-Identifier: MIT
// Diagnoses a server that closes the connection without an answer.
#pragma once

#include "config/url/store_url.hpp"
#include "util/clock.hpp"
#include "util/interrupt.hpp"
#include "util/result.hpp"

#include <optional>

namespace klock::redis {

// Finds out why a server has closed the connection instead of answering. A TLS port, a proxy without a server
// behind it and a proxy that rejects a command all look the same at first. So this sends a PING and, if that
// is cut too, starts a TLS handshake, each over a new connection and without the password.
// Takes at most a quarter of the time until `deadline`, and at most half a second. The error's kind is
// `unreachable`. nullopt: the cause is unknown, or the URL has TLS already.
std::optional<Error> explain_hang_up(const RedisUrl& url, Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
