// SPDX-License-Identifier: MIT
#include "store/postgres/wire/tls_peer.hpp"

#include "net/tls_fault.hpp"
#include "util/fatal.hpp"

#include <libpq-fe.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

namespace klock::postgres {
namespace {

using Verification = std::unique_ptr<X509_STORE_CTX, void (*)(X509_STORE_CTX*)>;

SSL* session_of(PGconn* connection) {
  return static_cast<SSL*>(PQsslStruct(connection, "OpenSSL"));
}

Verification start_verification(SSL* session, SSL_CTX* context) {
  Verification verification(X509_STORE_CTX_new(), X509_STORE_CTX_free);
  if (!verification ||
      X509_STORE_CTX_init(verification.get(), SSL_CTX_get_cert_store(context),
                          SSL_get0_peer_certificate(session), SSL_get_peer_cert_chain(session)) != 1)
    fail_for_memory();
  X509_STORE_CTX_set_default(verification.get(), "ssl_server");
  X509_VERIFY_PARAM* const rules = X509_STORE_CTX_get0_param(verification.get());
  X509_VERIFY_PARAM_set_auth_level(rules, SSL_CTX_get_security_level(context));
  X509_VERIFY_PARAM_set_flags(rules, X509_VERIFY_PARAM_get_flags(SSL_CTX_get0_param(context)));
  return verification;
}

// Like libpq, this also accepts an address that the certificate gives as a host name.
bool is_for(X509* certificate, const std::string& name) {
  return X509_check_ip_asc(certificate, name.c_str(), 0) == 1 ||
         X509_check_host(certificate, name.data(), name.size(), X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS,
                         nullptr) == 1;
}

}  // namespace

Status verify_server(PGconn* connection, const TlsContext& context, std::string name) {
  SSL* const session = session_of(connection);
  X509* const certificate = session != nullptr ? SSL_get0_peer_certificate(session) : nullptr;
  if (certificate == nullptr)
    return failure(ErrorKind::refused, "the server has shown no certificate", "turn TLS on there");
  if (name.size() > 1 && name.ends_with('.')) name.pop_back();  // certificates omit the final dot

  const Verification verification = start_verification(session, context.get());
  const bool is_trusted = verify_chain(context, verification.get());
  const bool is_accepted = is_trusted && (name.empty() || is_for(certificate, name));
  ERR_clear_error();
  if (is_accepted) return {};
  if (is_trusted) {
    X509_STORE_CTX_set_error(verification.get(), X509_V_ERR_HOSTNAME_MISMATCH);
    X509_STORE_CTX_set_current_cert(verification.get(), certificate);
  }
  return Unexpected(refusal_of(verification.get(), name));
}

bool has_unread_tls(PGconn* connection) {
  const SSL* const session = session_of(connection);
  return session != nullptr && SSL_pending(session) > 0;
}

}  // namespace klock::postgres
