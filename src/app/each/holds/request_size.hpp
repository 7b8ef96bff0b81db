// SPDX-License-Identifier: MIT
// How many items one request to the store may be about, so that it ends in time even over a narrow link.
#pragma once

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
    latency_ = count <= k_few ? took : std::min(latency_, took);
    const Duration room = count <= k_few ? limit / 2 : std::max(limit - latency_, Duration()) / 4;
    const Duration used = std::max(count <= k_few ? took : took - latency_, Duration(1));
    const auto fitting =
        static_cast<std::size_t>((static_cast<Duration::rep>(count) * room + used - Duration(1)) / used);
    if (count > k_few && used > room)
      size_ = std::min(size_, std::max(fitting, k_few));
    else
      size_ = std::max(size_, std::min({fitting, 4 * count, most_}));
  }

 private:
  std::size_t size_;
  const std::size_t most_;
  Duration latency_{};
};

}  // namespace klock
