// SPDX-License-Identifier: MIT
// The Redlock store, whose locks a majority of independent Redis servers keeps. See redlock_session.hpp.
#pragma once

#include "config/url/store_url.hpp"
#include "lease/lock_store.hpp"

#include <memory>
#include <string>

namespace klock {

std::unique_ptr<LockStore> open_redlock_store(const RedlockUrl& url, const std::string& prefix);

}  // namespace klock
