// SPDX-License-Identifier: MIT
// The settings of one klock command, merged from flags, the environment, configuration files and defaults.
// Each setting remembers where its value came from.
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

// Where a value came from, from lowest to highest priority. `hold` means that the value was remembered with
// an existing hold (config/store_place.hpp).
enum class Origin { built_in, system_file, user_file, environment, hold, flag };

template <class T>
struct Setting {
  T value{};
  Origin origin = Origin::built_in;
  std::string where = "default";  // the source: "--ttl", "KLOCK_TTL" or "/etc/klock/klock.toml:3"
  std::string typed = {};         // the option or key as the user wrote it: "-n", "nonblock"; may be empty

  // Names the source for a message: the option as the user typed it ("-n"), or else `where`.
  const std::string& source() const { return origin == Origin::flag && !typed.empty() ? typed : where; }
  bool given() const { return origin != Origin::built_in; }
  bool from_file() const { return origin == Origin::system_file || origin == Origin::user_file; }
};

inline constexpr Duration k_shortest_ttl = std::chrono::milliseconds(200);

// The values that the user has given, by the name of the setting. Values stay texts until load_settings() so
// that a mistake can be reported with its origin. A switch is "1" or "0"; -n, -q and -v appear as "wait" and
// "verbosity".
using RawValues = std::map<std::string, Setting<std::string>, std::less<>>;

// If RawValues has an entry of this name, the passwords from the environment are not used, because they are
// meant for another server.
inline constexpr char k_no_password[] = "no password";
// The RawValues entry of this name holds the URL that password-file is meant for. If the URL is empty, the
// password may go to any server.
inline constexpr char k_password_url[] = "password url";

// RawValues has an entry of this name if a caller's hold has the same name and store. That store needs no
// further statement of the user's.
inline constexpr char k_inherits_store[] = "inherits store";

// When a StoreDoubt keeps klock from opening the store. `unless_stated`: except with --url. A doubt that is
// no refusal is a warning.
enum class Refusal { never, unless_stated, always };

// A sign that the user means other locks than the settings give.
struct StoreDoubt {
  std::string what, hint;
  Refusal refusal = Refusal::unless_stated;
};
inline constexpr char k_set_a_url[] = "set a URL, or for this host use --url local:";

#define KLOCK_CHOICES(Enum, ...) enum class Enum { __VA_ARGS__ };
#include "config/settings.def"

// Everything that can be configured: a member for each row of config/settings.def.
struct Settings {
#define KLOCK_SETTING(Type, member, ...) Setting<Type> member;
#include "config/settings.def"

  StoreUrl url;                 // the parsed URL, with its passwords and TLS settings filled in
  std::string plain_url;        // the URL as it was written, but without the password
  std::string url_file;         // absolute path of the config file whose URL has a password, or empty
  std::string password_config;  // absolute path of the config file whose password-file was used, or empty
  bool password_by_variable = false;  // a password came from a variable, or from a file that one names
  std::vector<std::string> remarks;   // for -v: where the password comes from, who can read it
  std::vector<std::string> warnings;  // about settings that do not take effect as they are written
  std::vector<StoreDoubt> doubts;
  std::vector<std::string_view> libpq_variables;  // those for TLS that `url` obeys
};

// Loads all settings. Priority, highest first: flags, the environment, the user's file, the system's file,
// the defaults. If --config or KLOCK_CONFIG names a file, only that file is read. Otherwise the user's file
// is $XDG_CONFIG_HOME/klock/klock.toml (by default in ~/.config), and the system's file is
// /etc/klock/klock.toml. For passwords see config/password_sources.hpp.
// Errors name their source. They are usage errors for a wrong flag, including a password in --url, and config
// errors for the environment or a file (unreadable, not TOML, unknown key, wrong value).
// Blocking: reads files only.
Result<Settings> load_settings(const RawValues& flags, std::string_view subcommand = "run");

// Whether `flags` include -q. This lets a caller obey -q even when load_settings() has failed.
bool asks_for_quiet(const RawValues& flags);

// Checks that kill-after is at most a third of the lease, so that two thirds remain for renewing. The local
// store has no lease, and always passes. Only subcommands that stop a command need this check. Errors: usage,
// config.
Status check_kill_after(const Settings& settings);
// Returns kill-after, but at most a third of the lease. The local store has no lease, so no limit applies
// there.
Duration kill_after_within_lease(const Settings& settings);
// Returns kill-after as the user gave it, or else its full default, however short the lease is.
Duration wanted_kill_after(const Settings& settings);

// Whether the output of a failure may be stored: with --record-output, or in the default store, which is
// private.
bool records_output(const Settings& settings);

// The lines that -v prints about the subcommand's settings, such as "ttl 30s (KLOCK_TTL)", followed by
// Settings::remarks. The defaults are left out. Never shows a secret.
std::vector<std::string> describe_settings(const Settings& settings, std::string_view subcommand = "run");

}  // namespace klock
