// SPDX-License-Identifier: MIT
// The lines of `klock each` that only read the store: a dry run, and a preview. Each passes the stages of the
// gate after Stage::line, and returns its exit status. Errors: the gate's, the store's, system.
#pragma once

#include "app/gate/gate.hpp"

namespace klock {

// --dry-run. The states are printed before a refusal too, unless the marks that count are elsewhere.
Result<int> show_item_states(Gate& gate);
// See preview_items().
Result<int> show_preview(Gate& gate);

}  // namespace klock
