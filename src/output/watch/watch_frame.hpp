// SPDX-License-Identifier: MIT
// Lays out the table of `klock watch` as lines of text that fit the screen.
#pragma once

#include "jobs/batch_status.hpp"
#include "lease/lock_state.hpp"
#include "output/watch/watch_controls.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace klock {

// A snapshot of the locks in the store.
struct WatchPicture {
  std::vector<LockState> states;    // sorted by name
  std::string store;                // the store's name, from LockStore::describe()
  std::int64_t wall_ms = 0;         // when the snapshot was taken
  std::int64_t failed_wall_ms = 0;  // since when the store has been unreachable; 0 while it is reachable
  std::string failure;              // why the store is unreachable
  std::string stale_reason = {};    // why the states may be out of date although the store answers
  Batches batches = {};             // may be some seconds older than `states`
};

struct FrameLine {
  std::string text;     // safe for a terminal, at most as wide as the frame
  bool strong = false;  // whether to highlight the line
};

struct WatchFrame {
  std::vector<FrameLine> lines;
  std::size_t top = 0;  // WatchView::top, limited to the range that can be scrolled
  WatchReach reach;
};

// Lays out one screen of `klock watch`: exactly `height` lines of at most `width` columns. Any size works; if
// the table is too wide, its least important columns are dropped first. Only the visible rows are formatted.
WatchFrame watch_frame(const WatchPicture& picture, const WatchView& view, std::size_t width,
                       std::size_t height);

// The output of `klock watch --once`: all rows, without the line that explains the keys. Each line ends in a
// newline.
std::string watch_text(const WatchPicture& picture, const WatchView& view, std::size_t width);

}  // namespace klock
