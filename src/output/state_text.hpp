// SPDX-License-Identifier: MIT
// Formats lock states as text and JSON for `klock status` and `klock list`, and a mark as JSON.
#pragma once

#include "jobs/batch_status.hpp"
#include "lease/lock_state.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// The text of `klock status`: for each lock one line with its state, then indented lines for its holders and
// waiters.
std::string status_text(const std::vector<LockState>& states, const std::string& store);
// The same for a batch. `lines` come before the holders, and each invocation is shown with the items that it
// has done.
std::string status_text(const LockState& state, const std::string& store, const BatchStatus& batch,
                        const std::vector<std::string>& lines);

// The documented JSON array of `klock status --json` (see klock-json(5)), ending in a newline. Invalid
// UTF-8 is replaced. Only with `batches` do the locks have the field "batch".
std::string status_json(const std::vector<LockState>& states, const std::string& store,
                        const Batches* batches = nullptr);

// The documented JSON object of `klock once show --json`, ending in a newline. Invalid UTF-8 is replaced.
std::string mark_json(const LockName& lock, const std::string& store, const std::string& once,
                      const std::optional<Mark>& mark);

// The text of `klock list`: an aligned table with the header line NAME STATE HOLDER SINCE LEFT WAITERS.
// Returns "" if there are no locks. To fit into `width`, unless that is 0, it shortens SINCE, drops LEFT, and
// cuts HOLDER.
std::string list_text(const std::vector<LockState>& states, std::size_t width = 0);

}  // namespace klock
