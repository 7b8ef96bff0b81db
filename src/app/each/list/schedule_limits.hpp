// SPDX-License-Identifier: MIT
// What the options and this host allow an invocation of `klock each`.
#pragma once

#include "util/clock.hpp"

#include <cstdint>
#include <functional>
#include <optional>

namespace klock {

struct ScheduleLimits {
  std::size_t parallel = 1;
  std::size_t max_args = 1;
  std::size_t most_holds = SIZE_MAX;  // at least `parallel` times `max_args`; HoldLimit may allow fewer
  // The limit of the wait for others' items, from the end of our own; nullopt: none.
  std::optional<Duration> patience = {};
  std::optional<std::size_t> most_failures = {};
  bool flushes = true;  // the disks are flushed before a mark is written
  std::size_t retries = 0;
  Duration retry_delay{};  // the first wait
  Duration delay{};        // between two starts
};

// Returns a random number below its argument.
using ChooseNumber = std::function<std::uint64_t(std::uint64_t)>;

}  // namespace klock
