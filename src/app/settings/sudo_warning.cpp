// SPDX-License-Identifier: MIT
#include "app/settings/sudo_warning.hpp"

#include "config/config_file.hpp"
#include "config/sources.hpp"
#include "holder/hold_label.hpp"
#include "proc/process_facts.hpp"
#include "util/account.hpp"
#include "util/environment.hpp"
#include "util/small_file.hpp"
#include "util/text/number.hpp"

#include <sys/stat.h>

#include <algorithm>

namespace klock {
namespace {

constexpr std::size_t k_most_bytes_of_callers_file = 65536;

// Whether the configuration file has the URL of a server. A pipe is not read, as that could block.
bool names_a_server(const std::string& path) {
  struct stat file {};
  if (stat(path.c_str(), &file) != 0 || !S_ISREG(file.st_mode)) return false;
  RawValues values;
  return add_config_file(read_small_file(path, k_most_bytes_of_callers_file), path, Origin::user_file,
                         values) &&
         values.contains("url") && !values.at("url").value.starts_with("local:");
}

}  // namespace

std::string warning_of_sudo(const RawValues& flags, const Settings& settings) {
  const auto caller = to_number<uid_t>(variable_text("SUDO_UID"));
  if (!caller || settings.url_text.origin >= Origin::hold) return {};
  if (flags.contains("config") || !variable_text("KLOCK_CONFIG").empty()) return {};
  const std::vector<ProcessFacts> ancestors = ancestor_processes();
  const auto sudo = std::ranges::find(ancestors, "sudo", &ProcessFacts::name);
  const auto of_caller = [&](const char* variable) {
    return sudo != ancestors.end() ? value_in_environment(sudo->pid, variable) : "";
  };
  const auto dropped = [](const std::string& variable, const char* effect) {
    return "warning: sudo has dropped " + variable + ", so " + effect +
           "; put the setting into /etc/klock/klock.toml, or use sudo --preserve-env=" + variable;
  };
  if (const std::string prefix = of_caller("KLOCK_PREFIX");
      !settings.prefix.given() && !prefix.empty() && prefix != settings.prefix.value)
    return dropped("KLOCK_PREFIX", "the default prefix applies");
  if (settings.url_text.given()) return {};
  if (const std::string url = of_caller("KLOCK_URL"); !url.empty())
    return url == "local:" ? "" : dropped("KLOCK_URL", "the default store applies");
  if (const std::string file = of_caller("KLOCK_CONFIG"); !file.empty())
    return names_a_server(file) ? dropped("KLOCK_CONFIG", "the store is this host") : "";
  const std::string file = account_of(*caller).home + k_file_in_home;
  if (!names_a_server(file)) return {};
  return "warning: under sudo klock does not read " + file +
         ", so the store is this host; put that URL, or url = \"local:\", into /etc/klock/klock.toml";
}

}  // namespace klock
