// SPDX-License-Identifier: MIT
#include "net/ca_bundle.hpp"

#include <openssl/asn1.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <cctype>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <utility>

namespace klock {
namespace {

constexpr std::size_t k_fewest_indexed = 4;  // fewer certificates are not worth an index

using Der = std::span<const unsigned char>;

struct DerElement {
  Der whole;
  Der content;
  int tag;
  bool is_version;  // the tag is context-specific, as that of a certificate's optional version field is
};

// Removes the first element from `rest`, and returns it. nullopt: there is no whole element.
std::optional<DerElement> take_element(Der& rest) {
  const unsigned char* content = rest.data();
  long length = 0;
  int tag = 0;
  int tag_class = 0;
  constexpr int k_error_or_indefinite = 0x81;
  if (rest.empty() ||
      (ASN1_get_object(&content, &length, &tag, &tag_class, std::ssize(rest)) & k_error_or_indefinite) != 0)
    return std::nullopt;
  const Der whole = rest.first(static_cast<std::size_t>(content - rest.data() + length));
  rest = rest.subspan(whole.size());
  return DerElement{whole, whole.last(static_cast<std::size_t>(length)), tag,
                    tag_class == V_ASN1_CONTEXT_SPECIFIC};
}

// Hashes the ASCII letters and digits of a string. The hash does not depend on encoding or case.
std::uint64_t hash_of_text(const DerElement& text) {
  const std::size_t width = text.tag == V_ASN1_BMPSTRING ? 2 : text.tag == V_ASN1_UNIVERSALSTRING ? 4 : 1;
  std::uint64_t hash = 0;
  for (std::size_t at = 0; at + width <= text.content.size(); at += width) {
    std::uint32_t code = 0;
    for (const unsigned char byte : text.content.subspan(at, width)) code = code << 8 | byte;
    if (code < 0x80 && std::isalnum(static_cast<int>(code)) != 0) hash = hash * 131 + (code | 0x20);
  }
  return hash;
}

// Hashes an X.509 name. The hash ignores encoding, case, spaces and the order of the attributes, so names
// that X509_NAME_cmp() finds equal have the same hash. A collision only costs time. Parsing each name for
// X509_NAME_cmp() would cost more than the handshake's own checks. nullopt: `name` is damaged.
std::optional<std::uint64_t> hash_of_name(Der name) {
  const auto sets = take_element(name);
  if (!sets) return std::nullopt;
  std::uint64_t hash = 0;
  for (Der rest = sets->content; !rest.empty();) {
    const auto set = take_element(rest);
    if (!set) return std::nullopt;
    for (Der attributes = set->content; !attributes.empty();) {
      const auto attribute = take_element(attributes);
      Der type_and_value = attribute ? attribute->content : Der();
      const auto value = take_element(type_and_value) ? take_element(type_and_value) : std::nullopt;
      if (!value) return std::nullopt;
      hash += hash_of_text(*value);
    }
  }
  return hash;
}

// nullopt: the name cannot be hashed, so any certificate may have it.
std::optional<std::uint64_t> hash_of_name(const X509_NAME* name) {
  const unsigned char* bytes = nullptr;
  std::size_t size = 0;
  return X509_NAME_get0_der(name, &bytes, &size) == 1 ? hash_of_name(Der(bytes, size)) : std::nullopt;
}

// Hashes the subject of the certificate in `rest`. By RFC 5280, 4.1, the subject follows the version, the
// serial number, the algorithm, the issuer and the validity.
std::optional<std::uint64_t> hash_of_subject(Der rest) {
  std::optional<DerElement> element;
  for (int depth = 0; depth < 2; ++depth) {
    element = take_element(rest);
    if (!element) return std::nullopt;
    rest = element->content;
  }
  for (int field = 0; field < 5;) {
    element = take_element(rest);
    if (!element) return std::nullopt;
    if (!element->is_version) ++field;
  }
  return hash_of_name(element->whole);
}

// Returns no bytes if `lines` are not base64.
std::vector<unsigned char> decode_base64(std::string_view lines) {
  std::string digits;
  digits.reserve(lines.size());
  while (!lines.empty()) {
    const std::string_view line = lines.substr(0, lines.find('\n'));
    digits += line.substr(0, line.size() - (line.ends_with('\r') ? 1 : 0));
    lines.remove_prefix(std::min(line.size() + 1, lines.size()));
  }
  std::vector<unsigned char> bytes(digits.size() / 4 * 3 + 3);
  const int size = EVP_DecodeBlock(bytes.data(), reinterpret_cast<const unsigned char*>(digits.data()),
                                   static_cast<int>(digits.size()));
  bytes.resize(size < 0 ? 0 : static_cast<std::size_t>(size));
  return bytes;
}

}  // namespace

std::unique_ptr<const CaBundle> CaBundle::index(std::string pem) {
  constexpr std::string_view k_begin = "-----BEGIN CERTIFICATE-----";
  constexpr std::string_view k_end = "-----END CERTIFICATE-----";
  auto bundle = std::make_unique<CaBundle>();
  bundle->pem_ = std::move(pem);
  const std::string_view text = bundle->pem_;
  for (std::size_t at = text.find("-----BEGIN"); at != text.npos; at = text.find("-----BEGIN", at)) {
    // OpenSSL ignores a block that does not begin at the start of a line, as after a comment sign.
    if (!text.substr(at).starts_with(k_begin) || (at > 0 && text[at - 1] != '\n')) return nullptr;
    const std::size_t body = at + k_begin.size();
    const std::size_t end = text.find('-', body);
    if (end == text.npos || !text.substr(end).starts_with(k_end)) return nullptr;
    const auto subject = hash_of_subject(decode_base64(text.substr(body, end - body)));
    if (!subject) return nullptr;
    bundle->entries_.push_back({*subject, at, end + k_end.size() - at});
    at = end + k_end.size();
  }
  if (bundle->entries_.size() < k_fewest_indexed) return nullptr;
  return bundle;
}

void CaBundle::add_candidates(X509_STORE_CTX* verification) const {
  std::set<std::optional<std::uint64_t>> wanted;
  const auto want_names_of = [&](const X509* certificate) {
    wanted.insert(hash_of_name(X509_get_subject_name(certificate)));
    wanted.insert(hash_of_name(X509_get_issuer_name(certificate)));
  };
  ERR_set_mark();
  want_names_of(X509_STORE_CTX_get0_cert(verification));
  const STACK_OF(X509)* const presented = X509_STORE_CTX_get0_untrusted(verification);
  for (int i = 0; i < sk_X509_num(presented); ++i) want_names_of(sk_X509_value(presented, i));

  std::vector<bool> is_added(entries_.size());
  for (std::size_t known = 0; std::exchange(known, wanted.size()) != wanted.size();)
    for (std::size_t i = 0; i < entries_.size(); ++i) {
      const Entry& entry = entries_[i];
      if (is_added[i] || !(wanted.contains(entry.subject_hash) || wanted.contains(std::nullopt))) continue;
      is_added[i] = true;
      const std::shared_ptr<BIO> block(BIO_new_mem_buf(&pem_[entry.begin], static_cast<int>(entry.size)),
                                       BIO_free);
      const std::shared_ptr<X509> authority(PEM_read_bio_X509_AUX(block.get(), nullptr, nullptr, nullptr),
                                            X509_free);
      if (!authority) continue;
      X509_STORE_add_cert(X509_STORE_CTX_get0_store(verification), authority.get());
      want_names_of(authority.get());
    }
  ERR_pop_to_mark();
}

}  // namespace klock
