// SPDX-License-Identifier: MIT
// Remembers which store a hold is in, so that a later klock command can reach the same lock without the user
// repeating the options.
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

// Whether `settings` have the servers and the prefix of `place`.
bool has_same_locks(const StorePlace& place, const Settings& settings);

// Whether KLOCK_URL, KLOCK_PREFIX or KLOCK_CONFIG has changed since `place` was recorded. A change of only
// the URL's password does not count.
bool has_other_variables(const StorePlace& place);

// Returns `flags` plus whatever values load_settings() needs to reach `place`. Returns nullopt if the
// settings cannot be read, or if the user has chosen another store or prefix through a source whose priority
// is `choice` or higher, or through a configuration file that such a source names. With the returned flags,
// klock sends a password only to a server that the password was given for. Blocking: reads files only.
std::optional<RawValues> flags_for(const StorePlace& place, const RawValues& flags, Origin choice);

}  // namespace klock
