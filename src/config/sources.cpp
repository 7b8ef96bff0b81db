// SPDX-License-Identifier: MIT
#include "config/sources.hpp"

#include "config/config_file.hpp"
#include "config/read_file.hpp"
#include "config/setting_table.hpp"
#include "config/values/stray_character.hpp"
#include "util/account.hpp"
#include "util/environment.hpp"

#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <string_view>
#include <vector>

namespace klock {
namespace {

constexpr const char* k_system_file = "/etc/klock/klock.toml";

// An empty variable counts as unset, because that is how scripts switch a variable off.
const char* environment(const char* name) {
  const char* const value = std::getenv(name);
  return value && *value != '\0' ? value : nullptr;
}

enum class Need { optional, required };

// Returns the kind of error for the errno value `code`: system for a lack of resources or an I/O error, which
// are no mistakes in the configuration, and otherwise `usual`.
ErrorKind kind_of(int code, ErrorKind usual) {
  return code == EMFILE || code == ENFILE || code == ENOMEM || code == EIO ? ErrorKind::system : usual;
}

// Whether the file, or its directory, is a symbolic link that leads nowhere.
bool is_dangling(const std::string& path) {
  struct stat info {};
  for (const std::string& part : {path, path.substr(0, path.rfind('/'))})
    if (lstat(part.c_str(), &info) == 0) return S_ISLNK(info.st_mode) && stat(part.c_str(), &info) != 0;
  return false;
}

// A file that exists but cannot be read is an error, even if the file is optional. Going on without the file
// could silently select another store, and so give no exclusion at all.
Status add_file(const std::string& path, Origin origin, Need need, ErrorKind kind, const char* hint,
                RawValues& values) {
  const auto text = read_config_text(path);
  if (text) return add_config_file(*text, path, origin, values);
  const bool missing = text.error() == ENOENT || text.error() == ENOTDIR;
  if (missing && is_dangling(path))
    return failure(kind, "cannot read the configuration file " + path + ": a symbolic link leads nowhere",
                   "restore its target, or remove the link");
  if (missing && need == Need::optional) return {};
  return failure(kind_of(text.error(), kind),
                 "cannot read the configuration file " + path + ": " + std::strerror(text.error()), hint);
}

std::string user_file() {
  // The XDG specification says to ignore relative paths.
  if (const char* const xdg = environment("XDG_CONFIG_HOME"); xdg && *xdg == '/')
    return std::string(xdg) + "/klock/klock.toml";
  if (const char* const home = environment("HOME")) return std::string(home) + k_file_in_home;
  return {};
}

// Whether `path` begins with HOME, HOME belongs to another user, and we are denied access to `path`. That
// happens because setpriv, `sudo -E` and many supervisors change the user and leave HOME as it was.
bool is_in_others_home(const std::string& path) {
  const char* const home = environment("HOME");
  struct stat info {};
  return home != nullptr && path.starts_with(home) && geteuid() != 0 && stat(path.c_str(), &info) != 0 &&
         errno == EACCES && stat(home, &info) == 0 && info.st_uid != geteuid();
}

// Whether a sandbox hides the missing file `path`. ProtectHome=yes and InaccessiblePaths cover a directory
// with an empty one without any rights, in which root finds no file. ProtectHome=tmpfs uses a read-only
// tmpfs.
bool is_covered(std::string path) {
  struct stat info {};
  while (path.starts_with('/') && stat(path.c_str(), &info) != 0) path.resize(path.rfind('/'));
  if (!path.starts_with('/')) return false;
  struct statfs mount {};
  return (info.st_mode & ACCESSPERMS) == 0 ||
         ((path == "/home" || path == "/root") && statfs(path.c_str(), &mount) == 0 &&
          mount.f_type == TMPFS_MAGIC && (mount.f_flags & ST_RDONLY) != 0);
}

Status add_named_file(const Setting<std::string>& path, RawValues& values) {
  if (path.value.empty()) return failure(ErrorKind::usage, path.where + ": the file name is empty");
  if (path.origin == Origin::flag)
    return add_file(path.value, Origin::user_file, Need::required, ErrorKind::usage, "", values);
  KLOCK_CHECK(add_file(path.value, Origin::user_file, Need::required, ErrorKind::config, "check KLOCK_CONFIG",
                       values));
  // A nested klock inherits the variable, but the outer one has emptied the pipe.
  if (was_empty_pipe(path.value))
    return failure(ErrorKind::config, "KLOCK_CONFIG names an empty pipe",
                   "a pipe serves only one klock, so name a file");
  return {};
}

Status add_usual_files(RawValues& values) {
  constexpr const char* k_hint = "make it readable, or set KLOCK_CONFIG to use another file";
  KLOCK_CHECK(
      add_file(k_system_file, Origin::system_file, Need::optional, ErrorKind::config, k_hint, values));
  const std::string path = user_file();
  if (path.empty() || is_in_others_home(path)) return {};
  return add_file(path, Origin::user_file, Need::optional, ErrorKind::config, k_hint, values);
}

// Whether the url or the prefix, as `name` says, would be another if the file with `skipped` had been read.
bool would_change(const RawValues& skipped, const RawValues& values, const std::string& name) {
  const auto theirs = skipped.find(name);
  if (theirs == skipped.end()) return false;
  const auto ours = values.find(name);
  if (ours == values.end()) return name == "url" || theirs->second.value != find_setting(name)->preset;
  return ours->second.origin == Origin::system_file && ours->second.value != theirs->second.value;
}

// Reads a password from the first line of the file at `path`. `source` is the variable or key that names the
// file, for error messages.
Result<Secret> read_password(const std::string& source, const std::string& path) {
  const auto text = read_config_text(path, Extent::first_line);
  if (!text)
    return failure(kind_of(text.error(), ErrorKind::config),
                   source + ": cannot read " + path + ": " + std::strerror(text.error()));
  std::string_view line = without_byte_order_mark(std::string_view(*text).substr(0, text->find('\n')));
  if (line.ends_with('\r')) line.remove_suffix(1);
  if (line.empty()) return failure(ErrorKind::config, source + ": the first line of " + path + " is empty");
  return Secret(std::string(line));
}

// Guesses what is wrong with the password, or returns "". Any bytes may be the right password, so this advice
// is shown only after the server has refused the login.
std::string password_advice(const std::string& password) {
  if (is_utf16(password)) return "the password's file is encoded as UTF-16; save it as UTF-8";
  const std::string stray = stray_character(password);
  if (!stray.empty()) return "the password " + stray + ", which counts as part of it";
  if (password.find('\r') != std::string::npos)
    return "the password contains a carriage return (CR); save its file with Unix line ends";
  return {};
}

std::string login_advice(const RedisUrl& server) {
  if (server.password.empty() && !server.user.empty())
    return "klock was given a user but no password; a password alone follows a colon, as in "
           "redis://:PASSWORD@HOST; or use KLOCK_PASSWORD_FILE, password-file or REDISCLI_AUTH";
  return password_advice(server.password.reveal());
}

void remark_on_url_password(Settings& settings) {
  if (!settings.url_text.from_file()) return;
  const std::string path = config_file_of(settings.url_text);
  settings.url_file = path;
  struct stat status {};
  if (::stat(path.c_str(), &status) == 0 && (status.st_mode & S_IROTH) != 0)
    settings.remarks.push_back("warning: others can read the password in " + path +
                               "; klock doctor tells how to hide it");
}

Status take_sentinel_password(Settings& settings, SentinelUrl& url, bool by_variable) {
  Secret password;
  constexpr const char* k_variable = "KLOCK_SENTINEL_PASSWORD_FILE";
  if (const char* const path = environment(k_variable); path && by_variable) {
    KLOCK_TRY(read, read_password(k_variable, path));
    password = std::move(read);
    settings.password_by_variable = true;
    settings.remarks.push_back(std::string("the Sentinels' password from the file in ") + k_variable);
  }
  for (RedisUrl& sentinel : url.sentinels) {
    sentinel.user = settings.sentinel_user.value;
    sentinel.password = password;
    if (!password.empty()) sentinel.login_advice = login_advice(sentinel);
  }
  return {};
}

// The Redis servers that keep locks, which leaves out Sentinels. All of them have the same login.
std::vector<RedisUrl*> lock_servers(StoreUrl& url) {
  if (auto* const sentinel = std::get_if<SentinelUrl>(&url)) return {&sentinel->server};
  return servers_of(url);
}

// Whether `url` names only servers that `meant` names too, and protects the password at least as well.
bool stays_within(const PostgresUrl& url, const PostgresUrl& meant) {
  const auto binds_channel = [](const PostgresUrl& one) {
    const auto found = one.for_libpq.find("channel_binding");
    return found != one.for_libpq.end() && found->second == "require";
  };
  const auto is_meant = [&](const PostgresHost& host) {
    return std::find(meant.hosts.begin(), meant.hosts.end(), host) != meant.hosts.end();
  };
  const bool has_enough_tls = meant.ssl_mode < SslMode::require || url.ssl_mode >= meant.ssl_mode;
  return has_enough_tls && (binds_channel(url) || !binds_channel(meant)) &&
         std::all_of(url.hosts.begin(), url.hosts.end(), is_meant);
}

// Whether `url` names only servers that `meant_text` names too, with the same Sentinel master, and uses TLS
// wherever `meant_text` does.
bool stays_within(StoreUrl& url, const std::string& meant_text) {
  Result<StoreUrl> meant = parse_store_url(meant_text);
  if (!meant) return false;
  if (const auto* const postgres = std::get_if<PostgresUrl>(&url))
    return std::holds_alternative<PostgresUrl>(*meant) &&
           stays_within(*postgres, std::get<PostgresUrl>(*meant));
  const auto* const sentinel = std::get_if<SentinelUrl>(&url);
  const auto* const meant_sentinel = std::get_if<SentinelUrl>(&*meant);
  if ((sentinel ? sentinel->master : "") != (meant_sentinel ? meant_sentinel->master : "")) return false;
  const std::vector<RedisUrl*> allowed = servers_of(*meant);
  for (const RedisUrl* server : servers_of(url))
    if (std::none_of(allowed.begin(), allowed.end(), [=](const RedisUrl* one) {
          return one->host == server->host && one->port == server->port &&
                 one->socket_path == server->socket_path && (server->tls || !one->tls);
        }))
      return false;
  return true;
}

Status take_password_file(Settings& settings, const std::string& meant_url) {
  const Setting<std::string>& file = settings.password_file;
  if (!meant_url.empty() && !stays_within(settings.url, meant_url)) {
    settings.remarks.push_back("password-file (" + file.where + ") is not used: it is for " +
                               redact_url(meant_url));
    return {};
  }
  KLOCK_TRY(password, read_password(file.where + ": password-file", file.value));
  for (Secret* const one : passwords_of(settings.url)) *one = password;
  settings.password_config = config_file_of(file);
  settings.remarks.push_back("password-file " + file.value + " (" + file.where + ")");
  return {};
}

Status choose_password(Settings& settings, const RawValues& values) {
  const bool by_variable = !values.contains(k_no_password);
  if (auto* const sentinel = std::get_if<SentinelUrl>(&settings.url))
    KLOCK_CHECK(take_sentinel_password(settings, *sentinel, by_variable));
  const std::vector<Secret*> passwords = passwords_of(settings.url);
  if (passwords.empty()) return {};
  const bool is_postgres = std::holds_alternative<PostgresUrl>(settings.url);
  const auto set_password = [&](const Secret& password) {
    for (Secret* const one : passwords) *one = password;
    settings.password_by_variable = true;
  };
  if (!passwords[0]->empty()) {
    if (settings.url_text.origin == Origin::flag) return password_in_flag();
    remark_on_url_password(settings);
    return {};
  }
  if (const char* const path = environment("KLOCK_PASSWORD_FILE"); path && by_variable) {
    KLOCK_TRY(password, read_password("KLOCK_PASSWORD_FILE", path));
    set_password(password);
    settings.remarks.push_back("password from the file in KLOCK_PASSWORD_FILE");
  } else if (const char* const password = environment("REDISCLI_AUTH");
             password && by_variable && !is_postgres) {
    set_password(Secret(password));
    settings.remarks.push_back("password from REDISCLI_AUTH");
  } else if (settings.password_file.given()) {
    KLOCK_CHECK(take_password_file(settings, values.at(k_password_url).value));
  }
  // This variable comes last, because it may be meant for the job and its own database.
  if (const char* const password = environment("PGPASSWORD");
      password && by_variable && is_postgres && passwords[0]->empty()) {
    set_password(Secret(password));
    std::get<PostgresUrl>(settings.url).has_pgpassword = true;
    settings.remarks.push_back("password from PGPASSWORD");
  }
  return {};
}

}  // namespace

Result<RawValues> collect_values(const RawValues& flags) {
  // Add the sources from highest to lowest priority: neither insert() nor merge() replaces an existing entry.
  RawValues values = flags;
  for (const Option* setting : setting_options())
    if (const char* const value = setting->variable ? environment(setting->variable) : nullptr)
      values.insert({std::string(setting->name), {value, Origin::environment, setting->variable}});
  RawValues of_files;
  const auto named = values.find("config");
  KLOCK_CHECK(named == values.end() ? add_usual_files(of_files) : add_named_file(named->second, of_files));
  values.merge(of_files);
  if (const auto url = values.find("url"); url != values.end())
    url->second.value = with_usual_scheme(std::move(url->second.value));
  // An empty value remembered with a hold means that the setting was unset when the hold was taken, so it
  // stays unset. The prefix is the exception, as an empty prefix is valid.
  std::erase_if(values, [](const auto& entry) {
    return entry.second.origin == Origin::hold && entry.second.value.empty() && entry.first != "prefix";
  });
  return values;
}

std::vector<std::string> config_paths(const RawValues& flags) {
  if (flags.contains("config")) return {flags.at("config").value};
  if (const char* const named = environment("KLOCK_CONFIG")) return {named};
  return usual_config_paths();
}

std::vector<std::string> usual_config_paths() {
  return {k_system_file, user_file()};
}

std::string why_user_file_is_skipped(const RawValues& values) {
  const auto url = values.find("url");
  if (values.contains("config") || (url != values.end() && url->second.origin != Origin::system_file))
    return {};
  const std::string wanted = user_file();
  if (access(wanted.c_str(), F_OK) == 0) return {};
  if (url == values.end() && is_dangling(wanted.substr(0, wanted.rfind("/klock/")) + '/'))
    return "a symbolic link on the way to " + wanted +
           " leads nowhere, so the store is this host; restore its target, or remove the link";
  std::string home = variable_text("HOME");
  if (home + k_file_in_home == wanted || access((home + k_file_in_home).c_str(), F_OK) != 0)
    home = account_of(geteuid()).home;
  const std::string own = home + k_file_in_home;
  const auto out_of_reach = [](const std::string& path) {
    return "this user may not look for " + path +
           ", so the store is this host; set KLOCK_URL, if only to local:";
  };
  if (url == values.end() && is_covered(k_system_file)) return out_of_reach(k_system_file);
  if (url == values.end() && (own == wanted || wanted.empty()) && (is_in_others_home(own) || is_covered(own)))
    return out_of_reach(own);
  if (own == wanted || access(own.c_str(), F_OK) != 0) return {};
  if (RawValues skipped; url != values.end() &&
                         add_file(own, Origin::user_file, Need::optional, ErrorKind::config, "", skipped) &&
                         !would_change(skipped, values, "url") && !would_change(skipped, values, "prefix"))
    return {};
  return (wanted.empty() ? "HOME is not set, so " + own + " is not read"
                         : own + " is not read, as HOME or XDG_CONFIG_HOME leads to " + wanted) +
         "; set HOME or KLOCK_CONFIG";
}

std::string why_usual_files_are_missed(const RawValues& values) {
  const auto named = values.find("config");
  RawValues usual;
  if (named == values.end() || named->second.value == "/dev/null" ||
      (values.contains("url") && values.contains("prefix")) || !add_usual_files(usual))
    return {};
  const std::string& path = named->second.value;
  if (would_change(usual, values, "url"))
    return path + " has no url, and replaces the file that has one, so the store is this host; " +
           "add the url, or url = \"local:\"";
  // Another store is likely to have other locks on purpose.
  if (usual.contains("url") && with_usual_scheme(usual.at("url").value) != values.at("url").value) return {};
  if (!would_change(usual, values, "prefix")) return {};
  return path +
         " has no prefix, and replaces the file that has one, so the locks are different; add a prefix";
}

Unexpected<Error> password_in_flag() {
  return failure(ErrorKind::usage,
                 "--url: a password on the command line can be read by everyone on this host",
                 "put the URL into KLOCK_URL or klock.toml, or the password into KLOCK_PASSWORD_FILE or "
                 "REDISCLI_AUTH");
}

Status take_password(Settings& settings, const RawValues& values) {
  KLOCK_CHECK(choose_password(settings, values));
  for (RedisUrl* const server : lock_servers(settings.url)) server->login_advice = login_advice(*server);
  if (auto* const postgres = std::get_if<PostgresUrl>(&settings.url))
    postgres->login_advice = password_advice(postgres->password.reveal());
  return {};
}

}  // namespace klock
