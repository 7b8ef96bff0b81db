// SPDX-License-Identifier: MIT
// An index of a PEM file with many certificate authorities, so that only those that a server's chain needs
// are parsed.
// OpenSSL needs half a millisecond for each certificate, and a system has about 150.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

struct x509_store_ctx_st;  // OpenSSL's X509_STORE_CTX

namespace klock {

// Immutable, so several threads may use one bundle. Nothing blocks.
class CaBundle {
 public:
  // Reads the subjects of the certificates in `pem`. Returns nullptr if there are fewer than four
  // certificates, or if the text has anything unusual or damaged; the caller then leaves the whole file to
  // OpenSSL.
  static std::unique_ptr<const CaBundle> index(std::string pem);

  // Adds to the store of `verification` every certificate that could become part of its chain: those whose
  // subject is a subject or an issuer of the server's certificates, then their issuers, and so on. OpenSSL
  // finds trusted certificates only by these names, so it decides as it would with the whole file.
  void add_candidates(x509_store_ctx_st* verification) const;

 private:
  struct Entry {
    std::uint64_t subject_hash;
    std::size_t begin;  // the offset of the certificate's PEM block in `pem_`
    std::size_t size;
  };

  std::string pem_;
  std::vector<Entry> entries_;
};

}  // namespace klock
