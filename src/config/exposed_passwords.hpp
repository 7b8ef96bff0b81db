// SPDX-License-Identifier: MIT
// Finds the configuration files and password files in which every user can read a password.
#pragma once

#include "config/settings.hpp"

#include <set>
#include <string>

namespace klock {

// Paths of files that have a password and whose mode lets all users read them. Access for a group is fine:
// that is how several users share a password.
struct ExposedPasswords {
  std::set<std::string> config_files;
  std::set<std::string> password_files;
};

// Checks the configuration files, their password-file, and the files in KLOCK_PASSWORD_FILE and
// KLOCK_SENTINEL_PASSWORD_FILE, even if another setting overrides their password. Blocking: reads files only.
ExposedPasswords exposed_passwords(const RawValues& flags);

}  // namespace klock
