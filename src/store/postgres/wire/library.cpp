// SPDX-License-Identifier: MIT
#include "store/postgres/wire/library.hpp"

#include <libpq-fe.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <pwd.h>

#include <cstddef>
#include <cstdint>
#include <mutex>

#ifdef KLOCK_STATIC_LIBPQ
// NOLINTBEGIN(readability-identifier-naming): libpq dictates these names.
extern "C" {

// libpq calls the next three functions in place of the real ones; cmake/Static.cmake says why.
char* klock_libpq_getenv(const char*) {
  return nullptr;
}

// libpq is given the user and all paths.
int klock_libpq_getpwuid_r(uid_t, passwd*, char*, std::size_t, passwd** found) {
  *found = nullptr;
  return 0;
}

const EVP_MD* klock_libpq_sha256() {
  static const EVP_MD* const fetched = EVP_MD_fetch(nullptr, "SHA2-256", nullptr);
  return fetched != nullptr ? fetched : EVP_sha256();
}

// Debian has no static Kerberos. libpq calls it only if a server asks for a login by GSSAPI, and then reports
// the failure.
constexpr std::uint32_t k_gss_unavailable = 16U << 16;  // GSS_S_UNAVAILABLE, RFC 2744
void* GSS_C_NT_HOSTBASED_SERVICE = nullptr;
#define KLOCK_NO_GSS(name)     \
  std::uint32_t gss_##name() { \
    return k_gss_unavailable;  \
  }
KLOCK_NO_GSS(acquire_cred)
KLOCK_NO_GSS(delete_sec_context)
KLOCK_NO_GSS(display_status)
KLOCK_NO_GSS(import_name)
KLOCK_NO_GSS(init_sec_context)
KLOCK_NO_GSS(release_buffer)
KLOCK_NO_GSS(release_cred)
KLOCK_NO_GSS(release_name)
KLOCK_NO_GSS(unwrap)
KLOCK_NO_GSS(wrap)
KLOCK_NO_GSS(wrap_size_limit)

// libpq uses LDAP only for a service file, which it never reads here.
#define KLOCK_NO_LDAP(name) \
  void* ldap_##name() {     \
    return nullptr;         \
  }
KLOCK_NO_LDAP(count_entries)
KLOCK_NO_LDAP(err2string)
KLOCK_NO_LDAP(first_entry)
KLOCK_NO_LDAP(get_values_len)
KLOCK_NO_LDAP(init)
KLOCK_NO_LDAP(msgfree)
KLOCK_NO_LDAP(result)
KLOCK_NO_LDAP(search_st)
KLOCK_NO_LDAP(set_option)
KLOCK_NO_LDAP(simple_bind)
KLOCK_NO_LDAP(unbind)
KLOCK_NO_LDAP(value_free_len)

// libpq 18 keeps its login by OAuth in another archive, which needs curl. That login also needs parameters
// that klock never passes.
PostgresPollingStatusType pg_fe_run_oauth_flow(PGconn*) {
  return PGRES_POLLING_FAILED;
}
void pg_fe_cleanup_oauth_flow(PGconn*) {}
}
// NOLINTEND(readability-identifier-naming)
#endif

namespace klock::postgres {

void prepare_libpq() {
  static std::once_flag once;
  std::call_once(once, [] {
    // Channel binding looks up the digest of the server's certificate by its name.
    OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT | OPENSSL_INIT_ADD_ALL_DIGESTS,
                        nullptr);
  });
}

}  // namespace klock::postgres
