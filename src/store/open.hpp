// SPDX-License-Identifier: MIT
// Opens the store that a URL names. Code outside store/ need not know which kinds of store exist.
#pragma once

#include "config/settings.hpp"
#include "lease/lock_store.hpp"

#include <memory>

namespace klock {

// Touches nothing: no directory is made and no byte is sent before the store's first call. The store's list()
// shows only the locks under `prefix`.
std::unique_ptr<LockStore> open_store(const StoreUrl& url, const std::string& prefix);

// The SQL with which an administrator prepares the database for the user of `url`. Contacts nothing. Errors:
// usage if the store is no database, config.
Result<std::string> setup_sql(const StoreUrl& url);

// A quick look for every run on a server: false only if this user's default store has no pause of the lock.
bool may_be_paused_on_host(const std::string& lock_key);

// Explains why the locks of a local store do not exclude everyone they should. Returns nullopt if no such gap
// is found, and for every other kind of store. Creates nothing.
std::optional<Finding> exclusion_gap(const StoreUrl& url);

}  // namespace klock
