// SPDX-License-Identifier: MIT
// The Redlock store, which keeps each lock on a majority of several independent Redis servers. See
// redlock_session.hpp.
#pragma once

#include "config/url/store_url.hpp"
#include "lease/lock_store.hpp"

#include <memory>
#include <string>

namespace klock {

std::unique_ptr<LockStore> open_redlock_store(const RedlockUrl& url, const std::string& prefix);

}  // namespace klock
