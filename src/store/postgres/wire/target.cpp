// SPDX-License-Identifier: MIT
#include "store/postgres/wire/target.hpp"

#include "config/read_file.hpp"
#include "config/setting_table.hpp"
#include "config/url/postgres_url.hpp"
#include "config/values/stray_character.hpp"
#include "util/account.hpp"
#include "util/environment.hpp"
#include "util/small_file.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <utility>

namespace klock::postgres {
namespace {

// Returns the path of a file in the home directory, or "" if there is no such file.
std::string existing_in_home(const char* name) {
  std::string home = variable_text("HOME");
  if (home.empty()) home = account_of(geteuid()).home;
  const std::string path = home + "/" + name;
  return !home.empty() && access(path.c_str(), F_OK) == 0 ? path : "";
}

// A keeper leaves its working directory, and connects again later.
void make_absolute(std::string& path) {
  if (!path.empty()) path = absolute_path(path);
}

// libpq ignores a password file that others can read, and would say so on stderr at each connection.
void choose_passfile(PostgresUrl& url) {
  if (url.passfile.empty()) url.passfile = existing_in_home(".pgpass");
  struct stat status {};
  if (!url.password.empty() || stat(url.passfile.c_str(), &status) != 0) return url.passfile.clear();
  if (!S_ISREG(status.st_mode) || (status.st_mode & (S_IRWXG | S_IRWXO)) != 0) {
    url.passfile_advice = url.passfile + " is ignored, because it is not a plain file with mode 0600";
    return url.passfile.clear();
  }
  if (static_cast<std::size_t>(status.st_size) > k_largest_config_file) {
    url.passfile_advice = url.passfile + " is ignored, because it is larger than 1 MiB";
    return url.passfile.clear();
  }
  const std::string start = read_small_file(url.passfile, 4);
  if (is_utf16(start) || without_byte_order_mark(start) != start)
    url.passfile_advice = "save " + url.passfile + " as UTF-8 without a byte order mark, as libpq needs it";
}

// In Prisma's URLs sslcert names the authority. Without a key it cannot be the certificate of a client.
void take_certificate_as_authority(PostgresUrl& url) {
  TlsSettings& tls = url.tls;
  if (tls.certificate.empty() || !tls.key.empty() || url.trusts_system ||
      (!tls.ca.empty() && tls.ca != tls.certificate) ||
      !existing_in_home(".postgresql/postgresql.key").empty())
    return;
  tls.ca = std::exchange(tls.certificate, {});
  if (url.ssl_mode < SslMode::verify_ca) url.ssl_mode = SslMode::verify_ca;
}

Status choose_tls_files(PostgresUrl& url) {
  url.ssl_mode = url.ssl_mode.value_or(SslMode::prefer);
  TlsSettings& tls = url.tls;
  if (url.ssl_mode == SslMode::disable) {
    tls = {};
    return {};
  }
  take_certificate_as_authority(url);
  if (url.ssl_mode < SslMode::require)
    tls.ca.clear();  // whoever could forge a certificate could also decline TLS
  else if (tls.ca.empty() && !url.trusts_system)
    tls.ca = existing_in_home(".postgresql/root.crt");
  if (url.ssl_mode == SslMode::require && !tls.ca.empty()) url.ssl_mode = SslMode::verify_ca;
  if (url.ssl_mode == SslMode::verify_ca && tls.ca.empty())
    return failure(ErrorKind::config, "sslmode=verify-ca needs the certificate of a CA",
                   "pass its file with --tls-ca or sslrootcert; for a public CA, use sslmode=verify-full");
  if (tls.certificate.empty()) tls.certificate = existing_in_home(".postgresql/postgresql.crt");
  if (tls.certificate.empty()) return {};
  if (tls.key.empty()) tls.key = existing_in_home(".postgresql/postgresql.key");
  if (tls.key.empty())
    return failure(ErrorKind::config, "the certificate " + tls.certificate + " has no key",
                   "pass its file with sslkey; if it is the server's CA, name no second one");
  make_absolute(tls.key);
  // libpq would take the part before the colon for an engine of OpenSSL's, and load it.
  if (tls.key.find(':') != std::string::npos)
    return failure(ErrorKind::config, "tls-key: " + tls.key + ": the path contains a ':'", "rename the file");
  return {};
}

}  // namespace

Result<std::shared_ptr<const Target>> make_target(const PostgresUrl& url) {
  const auto target = std::make_shared<Target>();
  PostgresUrl& full = target->url = url;
  if (full.user.empty()) full.user = account_of(geteuid()).name;
  if (full.user.empty())
    return failure(ErrorKind::config, "the URL has no user, and /etc/passwd has no name for ours",
                   "write postgres://USER@HOST/DATABASE");
  if (full.database.empty()) full.database = full.user;
  choose_passfile(full);
  KLOCK_CHECK(choose_tls_files(full));
  for (std::string* const path : {&full.passfile, &full.tls.ca, &full.tls.certificate}) make_absolute(*path);
  target->describe = describe_postgres_url(full);
  return target;
}

}  // namespace klock::postgres
