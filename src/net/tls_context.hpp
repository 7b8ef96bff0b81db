// SPDX-License-Identifier: MIT
// Builds and caches the OpenSSL context: the authorities that klock trusts, and its own client certificate.
#pragma once

#include "config/url/store_url.hpp"
#include "util/result.hpp"

#include <memory>

struct ssl_ctx_st;         // OpenSSL's SSL_CTX
struct x509_store_ctx_st;  // and its X509_STORE_CTX

namespace klock {

// A context allows TLS 1.2 and 1.3, with OpenSSL's default ciphers.
using TlsContext = std::shared_ptr<ssl_ctx_st>;

// Returns the cached context. It is built on the first call, and again for other settings or when one of the
// files in `settings` has changed, as certificates are short-lived. While the new files are missing or do not
// match, the old context stays in use. No OpenSSL code runs before the first call. openssl.cnf is not read:
// it can ask for modules, which a static program must not load. Thread-safe. Blocks while it reads files.
// Errors: config (unreadable, no PEM, a key with a password, a key of another certificate), system.
Result<TlsContext> tls_context(const TlsSettings& settings);

// Like X509_verify_cert(), for a chain that did not come through one of the context's own handshakes. May
// block while it reads the system's bundle of authorities.
bool verify_chain(const TlsContext& context, x509_store_ctx_st* verification);

}  // namespace klock
