// SPDX-License-Identifier: MIT
// How many items or marks one request to the store may be about, so that it ends in time even over a narrow
// link.
#pragma once

#include "lease/facets.hpp"
#include "util/clock.hpp"

#include <algorithm>

namespace klock {

// Pure. The time of a request has a fixed part, the latency, which a smaller request would not shorten. The
// rest should take a quarter of the time that the latency leaves.
class RequestSize {
 public:
  // The time of a request for so many items counts as the latency.
  static constexpr std::size_t k_few = 16;

  RequestSize(std::size_t first, std::size_t most) : size_(first), most_(most) {}

  std::size_t get() const { return size_; }

  // A request for `count` items was given the time `limit`.
  void note(std::size_t count, Duration took, Duration limit, bool has_failed) {
    if (has_failed) {
      if (took > limit / 2) size_ = std::max<std::size_t>(std::min(size_, count) / 4, 1);
      return;
    }
    if (count <= k_few) {
      latency_ = took;
      return grow(count, fitting(count, took, limit / 2));
    }
    latency_ = std::min(latency_, took);
    const Duration room = std::max(limit - latency_, Duration()) / 4;
    const Duration used = std::max(took - latency_, Duration(1));
    if (used > room)
      size_ = std::min(size_, std::max(fitting(count, used, room), k_few));
    else
      grow(count, fitting(count, used, room));
  }

 private:
  // How many items fit into `room`, rounded up, if `count` of them have taken `used`.
  static std::size_t fitting(std::size_t count, Duration used, Duration room) {
    used = std::max(used, Duration(1));
    return static_cast<std::size_t>((static_cast<Duration::rep>(count) * room + used - Duration(1)) / used);
  }
  void grow(std::size_t count, std::size_t fits) {
    size_ = std::max(size_, std::min({fits, 4 * count, most_}));
  }

  std::size_t size_;
  const std::size_t most_;
  Duration latency_{};
};

// The RequestSize for the marks of a dump or a restore. Their list may go on with marks that are eight times
// as large as those so far, so a part aims at a twelfth of its time.
class MarkPartSize {
 public:
  explicit MarkPartSize(Duration timeout) : limit_(timeout / 3) {}

  std::size_t get() const { return size_.get(); }
  // The requests for a part of the size get() have succeeded.
  void note(Duration took) { size_.note(size_.get(), took, limit_, false); }

 private:
  const Duration limit_;
  RequestSize size_{RequestSize::k_few, k_marks_per_part};
};

}  // namespace klock
