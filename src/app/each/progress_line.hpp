// SPDX-License-Identifier: MIT
// The line in which `klock each` shows its progress, if standard error is a terminal and -q is not given.
#pragma once

#include "app/each/schedule.hpp"
#include "output/message.hpp"

namespace klock {

// "120 done, 4 running, 1 failed, 75 left, about 30s". The estimate comes from the items that have ended in
// the time `elapsed` since the counts were `first`. Pure.
std::string progress_text(const ItemCounts& counts, const ItemCounts& first, Duration elapsed);

// No call blocks: the line is left out while the terminal takes no output, or klock runs in the background.
class ProgressLine {
 public:
  ProgressLine(const Messenger& say, std::string name);

  // Redraws the line if that is due. Returns when to call again.
  Instant update(const ItemCounts& counts);
  // Leaves the last counts on the screen, if update() has been called.
  void finish(const ItemCounts& counts) const;
  // Makes room for a message. Any process of the call may use it.
  static void erase(const Messenger& say);

 private:
  const std::string name_;
  Instant due_;
  Instant begun_{};
  std::optional<ItemCounts> first_;
};

}  // namespace klock
