// SPDX-License-Identifier: MIT
#pragma once

#include "config/url/store_url.hpp"
#include "util/clock.hpp"
#include "util/result.hpp"

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// Where a value came from, weakest first. hold: remembered with a hold (config/store_place.hpp).
enum class Origin { built_in, system_file, user_file, environment, hold, flag };

template <class T>
struct Setting {
  T value{};
  Origin origin = Origin::built_in;
  std::string where = "default";  // "--ttl", "KLOCK_TTL", "/etc/klock/klock.toml:3"
  std::string typed = {};         // the option or key as the user wrote it: "-n", "nonblock"; may be empty

  // For messages: `where`, but an option as it was typed.
  const std::string& source() const { return origin == Origin::flag && !typed.empty() ? typed : where; }
  bool given() const { return origin != Origin::built_in; }
  bool from_file() const { return origin == Origin::system_file || origin == Origin::user_file; }
};

inline constexpr Duration k_shortest_ttl = std::chrono::milliseconds(200);

// What was given, by the name of the setting. Values are texts until load_settings() so that a mistake can be
// reported with its origin. A switch is "1" or "0"; -n, -q and -v appear as "wait" and "verbosity".
using RawValues = std::map<std::string, Setting<std::string>, std::less<>>;

// An entry of this name says that the passwords of the environment are meant for another server.
inline constexpr char k_no_password[] = "no password";
// The entry of this name is the URL that password-file is meant for. Empty: any.
inline constexpr char k_password_url[] = "password url";

#define KLOCK_CHOICES(Enum, ...) enum class Enum { __VA_ARGS__ };
#include "config/settings.def"

// Everything that can be configured: a member for each row of config/settings.def.
struct Settings {
#define KLOCK_SETTING(Type, member, ...) Setting<Type> member;
#include "config/settings.def"

  StoreUrl url;                 // with passwords, and what TLS needs
  std::string plain_url;        // as it was written, without the password
  std::string url_file;         // the absolute path of the file that has the URL with a password; else empty
  std::string password_config;  // the absolute path of the file whose password-file was used, or empty
  bool password_by_variable = false;  // one was taken from REDISCLI_AUTH or a file that a variable names
  std::vector<std::string> remarks;   // for -v: where the password comes from, who can read it
  std::vector<std::string> warnings;  // of values that are valid, but almost surely not meant
};

// Priority, highest first: flags, the environment, the user's file, the system's file, the defaults.
// Files: --config or KLOCK_CONFIG alone if given, else $XDG_CONFIG_HOME/klock/klock.toml (~/.config) and
// /etc/klock/klock.toml. Passwords: config/sources.hpp. Errors: usage for a value from a flag, config for one
// from the environment or a file (unreadable, not TOML, unknown key, wrong value), always with its source. A
// password in a --url flag is a usage error. Blocking: reads files only.
Result<Settings> load_settings(const RawValues& flags, std::string_view subcommand = "run");

// Whether -q is among them: for a failure of load_settings() itself.
bool asks_for_quiet(const RawValues& flags);

// For subcommands that stop a command: kill-after must leave two thirds of the lease for renewing. Errors:
// usage, config.
Status check_kill_after(const Settings& settings);
// kill-after, shortened to that limit.
Duration kill_after_within_lease(const Settings& settings);
// kill-after as it would be with a lease that is long enough for it.
Duration wanted_kill_after(const Settings& settings);

// One line per setting that counts for the subcommand, "ttl 15s (default)", for -v. Never shows a secret.
std::vector<std::string> describe_settings(const Settings& settings, std::string_view subcommand = "run");

}  // namespace klock
