// SPDX-License-Identifier: MIT
// Writes events to the audit file that the user has configured, or to syslog.
#pragma once

#include "lease/event.hpp"
#include "util/result.hpp"

#include <string>

namespace klock {

// Appends `event` to `path` as one line of JSON (lease/event_json.hpp). It uses a single write, which is safe
// with many writers. The file is opened each time, so it can be rotated. A new file is 0640 less the umask.
// If `path` is a datagram socket, such as /dev/log, the event is sent to syslog (facility daemon; RFC 3164
// without the time, which the daemon adds). `store` is the store's name as messages show it. Never blocks on
// a slow reader; does not create directories. Errors: system.
Status write_audit(const std::string& path, const Event& event, const std::string& store);

}  // namespace klock
