// SPDX-License-Identifier: MIT
#include "config/settings.hpp"

#include "config/duration.hpp"
#include "config/setting_table.hpp"
#include "config/sources.hpp"

#include <algorithm>

namespace klock {
namespace {

// Whoever gives them believes that what is sent is encrypted.
Status refuse_tls_flags(const Settings& settings) {
  for (const auto* setting :
       {&settings.tls_ca, &settings.tls_cert, &settings.tls_key, &settings.tls_server_name})
    if (setting->origin == Origin::flag)
      return failure(ErrorKind::usage, setting->where + " is for a URL with TLS, such as rediss://HOST");
  return {};
}

Status take_url(Settings& settings, bool with_password) {
  Setting<std::string>& text = settings.url_text;
  Result<StoreUrl> url = parse_store_url(text.value);
  if (!url && text.origin == Origin::flag && shows_password(text.value)) return password_in_flag();
  if (!url) return wrong_value(text, "url", url.error().what, url.error().hint);
  settings.url = *std::move(url);
  bool in_the_clear = false;
  for (RedisUrl* const server : servers_of(settings.url)) {
    in_the_clear = !server->tls;  // all are alike
    if (in_the_clear) continue;
    server->tls = TlsSettings{settings.tls_ca.value, settings.tls_cert.value, settings.tls_key.value,
                              settings.tls_server_name.value};
  }
  if (in_the_clear) KLOCK_CHECK(refuse_tls_flags(settings));
  settings.plain_url = without_login(text.value, Keep::user);
  text.value = redact_url(text.value);
  return take_password(settings, with_password);
}

}  // namespace

Result<Settings> load_settings(const RawValues& flags) {
  Settings settings;
  KLOCK_TRY(values, collect_values(flags));
  KLOCK_CHECK(read_settings(values, settings));
  if (!settings.kill_after.given()) {
    const auto third = std::chrono::floor<std::chrono::milliseconds>(settings.ttl.value / 3);
    settings.kill_after.value = std::min<Duration>(settings.kill_after.value, third);
  }
  KLOCK_CHECK(take_url(settings, !values.contains(k_no_password)));
  return settings;
}

bool asks_for_quiet(const RawValues& flags) {
  const auto& [setting, value] = find_setting("quiet")->stands_for;
  const auto given = flags.find(setting);
  return given != flags.end() && given->second.value == value;
}

Status check_kill_after(const Settings& settings) {
  if (settings.kill_after.value <= settings.ttl.value / 3) return {};
  const bool from_flag = std::max(settings.kill_after.origin, settings.ttl.origin) == Origin::flag;
  return failure(from_flag ? ErrorKind::usage : ErrorKind::config,
                 "kill-after " + format_duration(settings.kill_after.value) + " (" +
                     settings.kill_after.where + ") is more than a third of the lease, ttl " +
                     format_duration(settings.ttl.value) + " (" + settings.ttl.where +
                     "), so a stop could outlast it",
                 "--ttl " + format_duration(settings.kill_after.value * 3) + " would do");
}

std::vector<std::string> describe_settings(const Settings& settings) {
  std::vector<std::string> lines = setting_lines(settings);
  lines.insert(lines.end(), settings.remarks.begin(), settings.remarks.end());
  return lines;
}

}  // namespace klock
