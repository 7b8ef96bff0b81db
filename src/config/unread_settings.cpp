// SPDX-License-Identifier: MIT
#include "config/unread_settings.hpp"

#include "config/setting_table.hpp"
#include "config/sources.hpp"
#include "util/environment.hpp"
#include "util/files/directory.hpp"
#include "util/files/same_inode.hpp"

#include <unistd.h>

#include <algorithm>
#include <set>

namespace klock {
namespace {

// The variables without a row in config/settings.def: those for passwords, and those that describe a hold.
constexpr std::string_view k_other_variables =
    "KLOCK_PASSWORD_FILE, KLOCK_SENTINEL_PASSWORD_FILE, PGPASSWORD, KLOCK_NAME, KLOCK_ITEM, KLOCK_TOKEN, "
    "KLOCK_FENCE, KLOCK_MODE, KLOCK_HELD, KLOCK_PLACES, KLOCK_UNTIL, KLOCK_ATTEMPT";

}  // namespace

std::vector<std::string> unread_variables(const Settings& settings) {
  std::vector<std::string_view> read = setting_variables();
  read.insert(read.end(), settings.libpq_variables.begin(), settings.libpq_variables.end());
  const bool is_postgres = std::holds_alternative<PostgresUrl>(settings.url);
  std::set<std::string> names;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const std::string_view name = text.substr(0, text.find('='));
    if (!name.starts_with("KLOCK_") && !(is_postgres && name.starts_with("PG"))) continue;
    if (std::ranges::count(read, name) == 0 && !has_item(k_other_variables, name)) names.emplace(name);
  }
  return {names.begin(), names.end()};
}

std::vector<std::string> unread_files(const RawValues& flags, const Settings& settings) {
  std::vector<std::string> read = config_paths(flags);
  read.insert(read.end(), {settings.password_file.value, settings.tls_ca.value, settings.tls_cert.value,
                           settings.tls_key.value, variable_text("KLOCK_PASSWORD_FILE"),
                           variable_text("KLOCK_SENTINEL_PASSWORD_FILE")});
  std::set<std::string> paths;
  for (const std::string& usual : usual_config_paths()) {
    const std::string folder = usual.substr(0, usual.rfind('/') + 1);
    const Directory entries = open_directory(folder);
    while (const dirent* entry = entries ? readdir(entries.get()) : nullptr) {
      const std::string path = folder + entry->d_name;
      const auto is_it = [&](const std::string& one) { return is_same_inode(one, path); };
      if (!has_item("., ..", entry->d_name) && std::ranges::none_of(read, is_it)) paths.insert(path);
    }
  }
  return {paths.begin(), paths.end()};
}

}  // namespace klock
