// SPDX-License-Identifier: MIT
#pragma once

#include "config/settings.hpp"

#include <map>
#include <optional>
#include <string>

namespace klock {

// The settings needed to reach the same locks later, from any directory: URL, prefix, files for TLS.
// Never a password, nor anything made from one. Empty values are left out.
using StorePlace = std::map<std::string, std::string, std::less<>>;

StorePlace place_of(const Settings& settings);

// Whether the variables that choose a store have other values now than when `place` was noted.
bool has_other_variables(const StorePlace& place);

// `flags`, plus the values that load_settings() needs to reach `place`, if any.
// nullopt: a value of origin `choice` or stronger names another store or prefix, or the settings cannot be
// read. A password goes only to a server that it was given for. Blocking: reads files only.
std::optional<RawValues> flags_for(const StorePlace& place, const RawValues& flags, Origin choice);

}  // namespace klock
