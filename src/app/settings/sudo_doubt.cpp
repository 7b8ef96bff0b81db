// SPDX-License-Identifier: MIT
#include "app/settings/sudo_doubt.hpp"

#include "config/config_file.hpp"
#include "config/setting_table.hpp"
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

// Adds the settings of a configuration file. A pipe is not read, as that could block.
void add_callers_file(const std::string& path, RawValues& values) {
  if (struct stat file{}; stat(path.c_str(), &file) == 0 && S_ISREG(file.st_mode))
    static_cast<void>(add_config_file(read_small_file(path, k_most_bytes_of_callers_file), path,
                                      Origin::user_file, values));
}

}  // namespace

std::optional<StoreDoubt> doubt_of_sudo(const RawValues& flags, const Settings& settings, bool has_key) {
  const auto caller = to_number<uid_t>(variable_text("SUDO_UID"));
  // --url says all about this host, but a server still needs its prefix.
  const bool is_stated = settings.url_text.origin == Origin::flag;
  if (!caller || settings.url_text.origin == Origin::hold ||
      (is_stated && std::holds_alternative<LocalUrl>(settings.url)))
    return std::nullopt;
  if (has_key && settings.url_text.given()) return std::nullopt;  // --key has no prefix
  const std::vector<ProcessFacts> ancestors = ancestor_processes();
  const auto sudo = std::ranges::find(ancestors, "sudo", &ProcessFacts::name);
  const auto of_caller = [&](const char* variable) {
    return sudo != ancestors.end() ? value_in_environment(sudo->pid, variable) : "";
  };
  const std::string named = of_caller("KLOCK_CONFIG");
  const std::string folder = of_caller("XDG_CONFIG_HOME");
  const std::string file = !named.empty()            ? named
                           : folder.starts_with('/') ? folder + "/klock/klock.toml"
                                                     : account_of(*caller).home + k_file_in_home;
  RawValues theirs;
  if (!is_stated && !flags.contains("config") && !variable_if_set("KLOCK_CONFIG"))
    add_callers_file(file, theirs);
  for (const auto& [name, ours] : {std::pair("url", &settings.url_text), {"prefix", &settings.prefix}}) {
    const char* const variable = find_setting(name)->variable;
    const std::string value = of_caller(variable);
    const bool is_from_file = value.empty() && theirs.contains(name);
    if (ours->given() ||
        (is_from_file ? theirs.at(name).value == ours->value : value.empty() || value == ours->value))
      continue;
    const std::string dropped = !is_from_file ? variable : named.empty() ? "" : "KLOCK_CONFIG";
    return StoreDoubt{
        (dropped.empty() ? "under sudo klock does not read " + file : "sudo has dropped " + dropped) +
            (ours == &settings.prefix ? ", so the default prefix would apply"
                                      : ", so the store would be this host"),
        std::string("put the ") + name + " into /etc/klock/klock.toml, or " +
            (dropped.empty() ? "pass --" + std::string(name) : "use sudo --preserve-env=" + dropped),
        Refusal::always};
  }
  return std::nullopt;
}

}  // namespace klock
