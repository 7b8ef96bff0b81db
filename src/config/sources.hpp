// SPDX-License-Identifier: MIT
#pragma once

#include "config/settings.hpp"

namespace klock {

// Every value that was given, each from its strongest origin: files, environment, `flags`.
// Errors: usage (--config), config. Blocking: reads files only.
Result<RawValues> collect_values(const RawValues& flags);

// The configuration files that collect_values() looks for.
std::vector<std::string> config_paths(const RawValues& flags);

// The file in the home directory of /etc/passwd that is not read only because HOME is not set; else empty.
std::string overlooked_user_file(const RawValues& flags);

// The error for a --url that contains a password.
tl::unexpected<Error> password_in_flag();

// Gives a Redis URL without a password the first of KLOCK_PASSWORD_FILE, REDISCLI_AUTH and password-file,
// and gives Sentinels that of KLOCK_SENTINEL_PASSWORD_FILE. Obeys k_no_password and k_password_url in
// `values`, from which `settings` were read.
// Errors: usage for a password in a --url flag; config for an unusable password file.
Status take_password(Settings& settings, const RawValues& values);

}  // namespace klock
