// SPDX-License-Identifier: MIT
// The findings that `klock doctor` gets from a store.
#pragma once

#include "util/clock.hpp"
#include "util/text/hint.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// ok: as it should be. unknown: the store does not say. warning: locks work, but less well, or can be lost
// needlessly. danger: locks do not work, or two clients may hold the same lock.
enum class Severity : std::uint8_t { ok, unknown, warning, danger };

// The result of one check of a store. Parts of the texts may come from the server: they are untrusted, and
// output/ escapes them.
struct Finding {
  Severity severity = Severity::ok;
  std::string subject;        // a fixed word or two that names the check, such as "eviction"
  std::string what;           // what was found, and what follows from it
  Hint remedy = {};           // empty: nothing to be done
  std::string identity = {};  // identifies the server under any host name; not shown
  // How long the store may be unreachable while it replaces a failed master. The caller compares this time
  // with the lease.
  std::optional<Duration> failover = {};
};

// Severity::ok if there are no findings.
inline Severity worst_of(const std::vector<Finding>& findings) {
  Severity worst = Severity::ok;
  for (const Finding& finding : findings) worst = std::max(worst, finding.severity);
  return worst;
}

}  // namespace klock
