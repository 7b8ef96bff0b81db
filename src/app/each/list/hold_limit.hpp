// SPDX-License-Identifier: MIT
// How many locks an invocation of `klock each` may hold, those of finished items included. The limit protects
// its memory, its leases, and the directory of the local store.
#pragma once

#include "app/each/list/tally.hpp"
#include "lease/facets.hpp"

#include <algorithm>
#include <optional>

namespace klock {

// What the last requests have shown of the store.
struct StoreCapacity {
  std::size_t in_request = k_items_per_request;  // locks; see RequestSize
  std::size_t renewable = SIZE_MAX;              // see LinkRate
  std::optional<FreeSpace> space = {};           // only in the local store
  std::size_t locks_in_space = 0;                // the locks of items that we had when `space` was read
};

// Pure.
class HoldLimit {
 public:
  // Half of Debian's /run/lock stays free for other jobs and programs.
  static constexpr std::uint64_t k_reserved_bytes = std::uint64_t{2560} << 10;
  // These take 40 MB of memory. If the commands alone need more, as many again may wait for a flush.
  static constexpr std::size_t k_usual_locks = 4000;

  // Precondition: `most` is at least `workers` times `max_args`.
  HoldLimit(std::size_t workers, std::size_t max_args, std::size_t most)
      : workers_(workers),
        max_args_(max_args),
        most_(std::min(most, workers * max_args <= k_usual_locks ? k_usual_locks : 2 * workers * max_args)) {}

  void set_capacity(const StoreCapacity& capacity) { capacity_ = capacity; }

  // Never less than one for each worker.
  std::size_t locks() const {
    return std::max(workers_, std::min({most_, capacity_.renewable, locks_by_space()}));
  }
  std::size_t items_of_command() const { return std::min(max_args_, locks() / workers_); }
  // What the running commands leave is shared by the ready items, those of a flush, and those of the next.
  std::size_t locks_ahead() const { return (locks() - workers_ * items_of_command()) / 3; }

  // Other invocations see the same free space, so one request uses only a small part of it. Without a
  // latency, a large request would only cost memory.
  std::size_t in_request() const {
    constexpr std::uint64_t k_parts_of_space = 32;
    constexpr std::size_t k_most_in_local_request = 128;
    if (!capacity_.space) return capacity_.in_request;
    return std::clamp<std::size_t>(locks_in(capacity_.space->bytes / k_parts_of_space), 1,
                                   k_most_in_local_request);
  }

 private:
  std::size_t locks_in(std::uint64_t bytes) const {
    return static_cast<std::size_t>(std::min<std::uint64_t>(bytes / capacity_.space->bytes_of_lock, most_));
  }
  std::size_t locks_by_space() const {
    if (!capacity_.space) return SIZE_MAX;
    if (capacity_.space->bytes < k_reserved_bytes) return 0;
    return capacity_.locks_in_space + locks_in(capacity_.space->bytes - k_reserved_bytes);
  }

  const std::size_t workers_, max_args_, most_;
  StoreCapacity capacity_;
};

}  // namespace klock
