// SPDX-License-Identifier: MIT
// The line in which `klock each` shows its progress, if standard error is a terminal and -q is not given.
#pragma once

#include "app/each/list/schedule.hpp"
#include "app/requests.hpp"
#include "output/message.hpp"

namespace klock {

// Whether standard error is a terminal, and -q is not given.
bool speaks_to_terminal(const Messenger& say);

// "120 done, 4 running, 1 failed, 75 left, about 30s". Pure.
std::string progress_text(const ItemCounts& counts, std::optional<Milliseconds> remaining);

// The line is redrawn in place only if --output or --output-dir keeps the commands off the terminal, since
// redrawing would erase a command's question. No call blocks: the line is left out while the terminal takes
// no output, or klock runs in the background.
class ProgressLine {
 public:
  ProgressLine(const Messenger& say, const EachRequest& request);

  // Shows `counts` and the time to go, if a new line is due, and the counts have changed or the time has come
  // or lapsed. Returns when to call again at the latest.
  Instant update(const ItemCounts& counts, const std::optional<Estimate>& estimate);
  // Makes room for a message, if the line is redrawn in place.
  static void erase(const Messenger& say, const EachRequest& request);

 private:
  const EachRequest& request_;
  Instant due_;
  std::optional<ItemCounts> shown_;
  bool shows_time_ = false;
};

}  // namespace klock
