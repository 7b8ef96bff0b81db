// SPDX-License-Identifier: MIT
// The rate at which the marks of a batch have appeared lately, and the end that follows from it. Pure.
#pragma once

#include "jobs/batch_report.hpp"

#include <deque>

namespace klock {

// An invocation keeps the times of its report by BootClock, until the store's clock is known.
inline std::int64_t boot_ms(Instant time) {
  return std::chrono::floor<Milliseconds>(time.time_since_epoch()).count();
}

// "Lately" is the last 30 seconds, or the time of the last 20 marks if that is longer. Items that start
// together also end together, so the time must include three marks for each item that can run at once, too.
class Pace {
 public:
  // `done` items are known to be done at `now`. Other invocations may have done more.
  void note(std::size_t done, Instant now);
  // Says that no further item is done. Only such counts give a rate. `workers` is the number of items that
  // all invocations can run at once.
  void confirm(std::size_t workers);

  // When `total` items will be done, in boot_ms(). nullopt if there is no rate, or so many are done.
  // `least_gap` is the least time for each mark.
  std::optional<Estimate> estimate(std::size_t total, Duration least_gap = {}) const;

 private:
  struct Count {
    std::size_t done;
    Instant since;
  };

  std::optional<Count> latest_;
  std::deque<Count> confirmed_;  // with growing counts
};

}  // namespace klock
