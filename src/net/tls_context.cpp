// SPDX-License-Identifier: MIT
#include "net/tls_context.hpp"

#include "config/read_file.hpp"
#include "util/environment.hpp"
#include "util/threads/mutex.hpp"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <optional>
#include <utility>
#include <vector>

namespace klock {
namespace {

constexpr std::array k_system_bundles{
    "/etc/ssl/certs/ca-certificates.crt",                 // Debian, Ubuntu, Alpine, Arch, Gentoo
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // Fedora, RHEL
    "/etc/pki/tls/certs/ca-bundle.crt",                   // older Fedora and RHEL
    "/etc/ssl/ca-bundle.pem",                             // openSUSE
    "/etc/pki/tls/cacert.pem",                            // OpenELEC
    "/etc/ssl/cert.pem",                                  // Alpine
};

struct Free {
  void operator()(BIO* bio) const { BIO_free(bio); }
  void operator()(SSL_CTX* context) const { SSL_CTX_free(context); }
  void operator()(X509* certificate) const { X509_free(certificate); }
  void operator()(X509_STORE_CTX* verification) const { X509_STORE_CTX_free(verification); }
  void operator()(EVP_PKEY* key) const { EVP_PKEY_free(key); }
};
template <class T>
using Owned = std::unique_ptr<T, Free>;

Status wrong_file(const std::string& option, const std::string& path, const std::string& why,
                  std::string hint = {}) {
  return failure(ErrorKind::config, option + ": " + path + ": " + why, std::move(hint));
}

// Parses the text of a PEM file. klock reads these files itself, because OpenSSL's descriptors would leak to
// commands that start meanwhile.
class Pem {
 public:
  explicit Pem(std::string text)
      : text_(std::move(text)), bio_(BIO_new_mem_buf(text_.data(), static_cast<int>(text_.size()))) {}
  Pem(const Pem&) = delete;
  Pem& operator=(const Pem&) = delete;
  ~Pem() { OPENSSL_cleanse(text_.data(), text_.size()); }

  // Returns the next certificate, or nullptr if there is no more or the next is damaged (see is_damaged()).
  Owned<X509> certificate() { return Owned<X509>(PEM_read_bio_X509_AUX(bio_.get(), nullptr, none, nullptr)); }
  // We cannot ask for a password: klock may run unattended.
  Owned<EVP_PKEY> key() {
    return Owned<EVP_PKEY>(PEM_read_bio_PrivateKey(bio_.get(), nullptr, none, nullptr));
  }
  // The word is in the first line of a PKCS #8 key, and in the Proc-Type header of a traditional one.
  bool is_encrypted() const { return text_.find("ENCRYPTED") != std::string::npos; }
  static bool is_damaged() { return ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE; }

 private:
  static int none(char*, int, int, void*) { return -1; }

  std::string text_;
  const Owned<BIO> bio_;
};

Result<std::string> read_pem(const std::string& option, const std::string& path) {
  auto text = read_config_text(path);
  if (text) return *std::move(text);
  return Unexpected(
      wrong_file(option, path, std::string("cannot read it: ") + std::strerror(text.error())).error());
}

bool is_empty(const char* variable) {
  return std::getenv(variable) != nullptr && variable_text(variable).empty();
}

// OpenSSL needs some 20 ms to parse the 150 certificates of a system's bundle. In a hashed
// directory it parses only those that a chain names. So the bundle is loaded only if a chain is not trusted
// without it: some systems have no such directory, and people add their authority to the bundle alone.
struct ContextParts {
  Owned<SSL_CTX> context;
  Mutex mutex = {};
  std::vector<std::string> bundles = {};  // of which the first that can be loaded counts; empty once tried
};

// OpenSSL allows one verification for each X509_STORE_CTX, so this trial has its own.
bool would_verify(X509_STORE_CTX* verification) {
  const Owned<X509_STORE_CTX> trial(X509_STORE_CTX_new());
  return trial != nullptr &&
         X509_STORE_CTX_init(trial.get(), X509_STORE_CTX_get0_store(verification),
                             X509_STORE_CTX_get0_cert(verification),
                             X509_STORE_CTX_get0_untrusted(verification)) == 1 &&
         X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(trial.get()),
                                X509_STORE_CTX_get0_param(verification)) == 1 &&
         X509_verify_cert(trial.get()) == 1;
}

int verify_with_bundle(X509_STORE_CTX* verification, void* context_parts) noexcept {
  ContextParts& parts = *static_cast<ContextParts*>(context_parts);
  Locked locked(parts.mutex);
  if (!parts.bundles.empty() && !would_verify(verification)) {
    for (const std::string& path : std::exchange(parts.bundles, {}))
      if (SSL_CTX_load_verify_file(parts.context.get(), path.c_str()) == 1) break;
    ERR_clear_error();
  }
  locked.unlock();
  return X509_verify_cert(verification) == 1 ? 1 : 0;
}

// Trusts the system's authorities. OpenSSL knows only the paths of the distribution that klock was built on,
// so the paths of other distributions are tried too.
void trust_system(ContextParts& parts) {
  SSL_CTX* const context = parts.context.get();
  const std::string chosen_file = variable_text("SSL_CERT_FILE");
  parts.bundles = {chosen_file.empty() ? X509_get_default_cert_file() : chosen_file};
  SSL_CTX_set_default_verify_dir(context);
  SSL_CTX_set_default_verify_store(context);
  // If SSL_CERT_DIR is set but empty, OpenSSL skips its default directory.
  if (is_empty("SSL_CERT_DIR")) SSL_CTX_load_verify_dir(context, X509_get_default_cert_dir());
  if (!chosen_file.empty() || !variable_text("SSL_CERT_DIR").empty()) return;
  for (const char* directory : {"/etc/ssl/certs", "/etc/pki/tls/certs"})
    SSL_CTX_load_verify_dir(context, directory);
  parts.bundles.insert(parts.bundles.end(), k_system_bundles.begin(), k_system_bundles.end());
}

Status trust(ContextParts& parts, const std::string& path) {
  SSL_CTX* const context = parts.context.get();
  constexpr const char* k_option = "tls-ca";
  if (path.empty()) {
    trust_system(parts);
    return {};
  }
  struct stat status {};
  if (::stat(path.c_str(), &status) == 0 && S_ISDIR(status.st_mode)) {
    if (::access(path.c_str(), R_OK | X_OK) != 0) return wrong_file(k_option, path, std::strerror(errno));
    SSL_CTX_load_verify_dir(context, path.c_str());
    return {};
  }
  KLOCK_TRY(text, read_pem(k_option, path));
  // A certificate that the user names is trusted, whoever has signed it.
  X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
  Pem pem(std::move(text));
  int count = 0;
  for (; const auto authority = pem.certificate(); ++count)
    X509_STORE_add_cert(SSL_CTX_get_cert_store(context), authority.get());
  if (Pem::is_damaged()) return wrong_file(k_option, path, "a certificate in it is damaged");
  if (count == 0) return wrong_file(k_option, path, "there is no certificate in it", "it must be PEM");
  return {};
}

// Loads the client certificate. The file has our own certificate first, and then those of the authorities
// that have signed it.
Status use_certificate(SSL_CTX* context, const std::string& path) {
  KLOCK_TRY(text, read_pem("tls-cert", path));
  Pem pem(std::move(text));
  const auto own = pem.certificate();
  if (own == nullptr) return wrong_file("tls-cert", path, "there is no certificate in it", "it must be PEM");
  if (SSL_CTX_use_certificate(context, own.get()) != 1)
    return wrong_file("tls-cert", path, "the certificate is unusable", "its key may be too short to be safe");
  while (const auto authority = pem.certificate()) SSL_CTX_add1_chain_cert(context, authority.get());
  if (Pem::is_damaged()) return wrong_file("tls-cert", path, "a certificate in it is damaged");
  return {};
}

Status use_key(SSL_CTX* context, const TlsSettings& settings) {
  KLOCK_TRY(text, read_pem("tls-key", settings.key));
  Pem pem(std::move(text));
  const auto key = pem.key();
  if (key == nullptr && pem.is_encrypted())
    return wrong_file("tls-key", settings.key, "it has a password",
                      "klock needs a key without a password; protect it by its mode instead");
  if (key == nullptr)
    return wrong_file("tls-key", settings.key, "there is no private key in it", "it must be PEM");
  if (SSL_CTX_use_PrivateKey(context, key.get()) != 1 || SSL_CTX_check_private_key(context) != 1)
    return wrong_file("tls-key", settings.key,
                      "the key is not that of the certificate " + settings.certificate);
  return {};
}

// Leaves out two tables that would take a sixth of a run's instructions: the legacy names of ciphers, which
// only a key with a password needs, and the texts of libcrypto's errors (see fault_of_tls()). The names of
// digests must stay, as the strength of a signature is judged by them. The first user of OpenSSL in a process
// decides this for all others.
void start_openssl() {
  OPENSSL_init_ssl(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT | OPENSSL_INIT_NO_ADD_ALL_CIPHERS |
                       OPENSSL_INIT_NO_LOAD_CRYPTO_STRINGS,
                   nullptr);
}

Result<TlsContext> make_context(const TlsSettings& settings) {
  start_openssl();
  const auto parts = std::make_shared<ContextParts>();
  parts->context.reset(SSL_CTX_new(TLS_client_method()));
  TlsContext context(parts, parts->context.get());
  if (context == nullptr) return failure(ErrorKind::system, "OpenSSL cannot be used");
  SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION);
  SSL_CTX_set_options(context.get(), SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
  SSL_CTX_set_session_cache_mode(context.get(), SSL_SESS_CACHE_OFF);
  SSL_CTX_set_app_data(context.get(), parts.get());
  SSL_CTX_set_cert_verify_callback(context.get(), verify_with_bundle, parts.get());
  auto done = trust(*parts, settings.ca);
  if (done && !settings.certificate.empty()) done = use_certificate(context.get(), settings.certificate);
  if (done && !settings.certificate.empty()) done = use_key(context.get(), settings);
  ERR_clear_error();
  if (!done) return Unexpected(std::move(done).error());
  return context;
}

// The attributes of a file that are compared to notice that it has changed.
struct Stamp {
  ino_t inode = 0;
  off_t size = 0;
  std::time_t seconds = 0;
  long nanoseconds = 0;
  bool operator==(const Stamp&) const = default;
};
using Stamps = std::array<Stamp, 3>;

Stamp stamp_of(const std::string& path) {
  struct stat status {};
  if (path.empty() || ::stat(path.c_str(), &status) != 0) return {};
  return {status.st_ino, status.st_size, status.st_mtim.tv_sec, status.st_mtim.tv_nsec};
}

struct Made {
  TlsSettings settings;
  Stamps stamps;
  TlsContext context;
};

}  // namespace

bool verify_chain(const TlsContext& context, X509_STORE_CTX* verification) {
  return verify_with_bundle(verification, SSL_CTX_get_app_data(context.get())) == 1;
}

Result<TlsContext> tls_context(const TlsSettings& settings) {
  static Mutex mutex;
  static auto& made = *new std::optional<Made>;  // never destroyed: a thread may be using it when we end
  const Locked locked(mutex);
  const bool known = made && made->settings == settings;
  const Stamps stamps{stamp_of(settings.ca), stamp_of(settings.certificate), stamp_of(settings.key)};
  if (known && made->stamps == stamps) return made->context;
  auto context = make_context(settings);
  if (!context) return known ? Result<TlsContext>(made->context) : context;
  made = Made{settings, stamps, *context};
  return context;
}

}  // namespace klock
