// SPDX-License-Identifier: MIT
// What the user has chosen to see in `klock watch` (sorting, filter, scrolling), and how keys change that.
#pragma once

#include "lease/lock_state.hpp"
#include "output/watch/key_decoder.hpp"

#include <cstddef>
#include <string>
#include <vector>

namespace klock {

enum class WatchSort {
  name,
  age,     // the longest held first
  left,    // the least time left first
  waiters  // the most waiters first
};

// Which locks `klock watch` shows, and the scroll position.
struct WatchView {
  WatchSort sort = WatchSort::name;
  bool reversed = false;
  std::string filter;   // text to find in a lock's name, or in a holder's user@host, program or message
  bool typing = false;  // the filter is being typed
  std::size_t top = 0;  // the scroll position: the index of the first visible row
};

// One line of the table: a lock and one of its holders. `holder` is nullptr if the lock has none.
struct WatchRow {
  const LockState* state = nullptr;
  const Holder* holder = nullptr;
};

// Returns the table's rows, filtered and sorted as `view` says. The holders of one lock are adjacent.
// `states` must be sorted by name and must outlive the rows. Nothing is formatted, so this is cheap even for
// very many locks.
std::vector<WatchRow> watch_rows(const std::vector<LockState>& states, const WatchView& view);

// The page size and the scroll limit of the view, according to the last frame drawn.
struct WatchReach {
  std::size_t page = 0;  // rows that are shown at once
  std::size_t last = 0;  // the WatchView::top at which the last row is at the bottom of the screen
};

// Applies a key press to the view. Returns false if the key asks to quit.
bool press(WatchView& view, const KeyPress& key, const WatchReach& reach);

}  // namespace klock
