// SPDX-License-Identifier: MIT
// A wrapper around a store that logs its events, to the store's own log and to the audit file.
#pragma once

#include "lease/lock_store.hpp"

#include <functional>
#include <memory>
#include <string>

namespace klock {

// Where events go besides the store's log, and whom to tell if an event cannot be written.
struct Journal {
  std::string audit_file;  // see write_audit(); empty: none
  // `audit_failed` is called when an event could not be written to the audit file, and `log_failed` when it
  // could not be written to the store's log. Any thread may call them.
  std::function<void(const Error& error)> audit_failed;
  std::function<void(const Error& error)> log_failed;
};

// Wraps `inner` so that its holds and removals are logged: in the audit file, and in the store's log unless
// the store does that itself (Capabilities::logs_events). Events that only the store sees (an expired lease)
// are missing from the audit file. If one process keeps a hold and another releases it by token, the process
// that keeps the hold logs the release.
std::unique_ptr<LockStore> record_events(std::unique_ptr<LockStore> inner, Journal journal);

}  // namespace klock
