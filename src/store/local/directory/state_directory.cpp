// SPDX-License-Identifier: MIT
#include "store/local/directory/state_directory.hpp"

#include "store/local/directory/access.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

namespace klock {

std::string state_directory() {
  if (geteuid() == 0) return "/var/lib/klock";
  const char* state = std::getenv("XDG_STATE_HOME");
  if (state != nullptr && state[0] == '/') return std::string(state) + "/klock";
  const char* home = std::getenv("HOME");
  if (home != nullptr && home[0] == '/') return std::string(home) + "/.local/state/klock";
  return {};
}

bool make_private_directories(const std::string& path) {
  if (make_directory(path, 0700)) return true;
  if (errno != ENOENT) return false;
  // Root's missing parents are system directories such as /var/lib, which everybody must be able to read.
  const mode_t above = geteuid() == 0 ? 0755 : 0700;
  for (std::size_t slash = path.find('/', 1); slash != std::string::npos; slash = path.find('/', slash + 1))
    if (!make_directory(path.substr(0, slash), above)) return false;
  return make_directory(path, 0700);
}

}  // namespace klock
