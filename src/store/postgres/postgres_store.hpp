// SPDX-License-Identifier: MIT
// The store for postgres:// URLs: leases in tables, by the rules of store/rules.
#pragma once

#include "config/url/store_url.hpp"
#include "lease/lock_store.hpp"

#include <memory>
#include <string>

namespace klock {

// Sends nothing. If `url` cannot be used, each call of the store fails with the reason.
std::unique_ptr<LockStore> open_postgres_store(const PostgresUrl& url, const std::string& prefix);

// See setup_sql().
Result<std::string> postgres_setup_sql(const PostgresUrl& url);

}  // namespace klock
