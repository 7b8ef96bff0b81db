// SPDX-License-Identifier: MIT
// Reads the settings in one configuration file (klock.toml).
#pragma once

#include "config/settings.hpp"

#include <string>
#include <string_view>

namespace klock {

// Parses `text`, the content of the TOML file `path`, and stores its settings in `values`, replacing earlier
// values. Each value's `where` is "PATH:LINE". The switches nonblock, quiet and verbose become values of
// "wait" and "verbosity". If the file has a password-file, that path is made absolute and the entry
// k_password_url is set. See also k_in_comment.
// Errors: config (not TOML, unknown key, wrong type, contradiction), with path and line.
Status add_config_file(std::string_view text, const std::string& path, Origin origin, RawValues& values);

// The absolute path of the file that `setting` came from. Precondition: setting.from_file().
std::string config_file_of(const Setting<std::string>& setting);

}  // namespace klock
