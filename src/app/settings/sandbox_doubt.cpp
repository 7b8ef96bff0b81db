// SPDX-License-Identifier: MIT
#include "app/settings/sandbox_doubt.hpp"

#include "proc/mounts.hpp"
#include "proc/process_facts.hpp"
#include "util/environment.hpp"

#include <unistd.h>

namespace klock {
namespace {

// The setting of systemd that has made `mount` for our service alone, or "". A container that has inherited a
// service's variables counts as a host of its own.
std::string setting_behind(const Mount& mount) {
  if (mount.root.find("/systemd-private-") != std::string::npos) return "PrivateTmp";
  if (mount.root.find("/systemd/inaccessible/") != std::string::npos) return "InaccessiblePaths";
  const bool is_temporary = mount.type == "tmpfs" && facts_of(1).value_or(ProcessFacts{}).name == "systemd" &&
                            lacks_file_system(1, mount);
  return is_temporary ? "TemporaryFileSystem" : "";
}

}  // namespace

std::optional<StoreDoubt> doubt_of_sandbox(const Settings& settings) {
  const auto* const local = std::get_if<LocalUrl>(&settings.url);
  if (local == nullptr || variable_text("INVOCATION_ID").empty()) return std::nullopt;
  // In the default store, this directory alone is enough to exclude all other jobs.
  std::string path = local->directory.empty() ? "/run/lock/klock.all" : local->directory;
  while (path.starts_with('/') && access(path.c_str(), F_OK) != 0) path.resize(path.rfind('/'));
  const std::string setting = setting_behind(mount_of(path).value_or(Mount{}));
  if (setting.empty()) return std::nullopt;
  return StoreDoubt{"with " + setting + ", the store excludes nobody outside of this service",
                    "use --url local:/var/lib/NAME with StateDirectory=NAME, or the default store with "
                    "BindPaths=/run/lock/klock.all",
                    Refusal::always};
}

}  // namespace klock
