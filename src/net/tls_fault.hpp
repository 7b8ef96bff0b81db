// SPDX-License-Identifier: MIT
// Turns OpenSSL's failures into errors that tell the user what to do.
#pragma once

#include "net/fault.hpp"

#include <string>

struct x509_store_ctx_st;  // OpenSSL's X509_STORE_CTX

namespace klock {

// Explains why a certificate in the server's chain was rejected (ErrorKind::refused). `checking` is the
// argument of OpenSSL's verify callback. The message may quote the certificate, which is untrusted text.
// Pure.
Error refusal_of(x509_store_ctx_st* checking, const std::string& wanted_name);

// Translates this thread's oldest OpenSSL error. Usually that is an alert with which the server has ended the
// connection (RFC 8446, 6.2).
Fault fault_of_tls();

// The fault for a server whose first bytes are not a TLS record.
Fault no_tls_fault();

}  // namespace klock
