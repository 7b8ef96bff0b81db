// SPDX-License-Identifier: MIT
// How many locks an invocation of `klock each` can renew and release in time, judging by its last requests.
#pragma once

#include "jobs/request_size.hpp"
#include "lease/lease_times.hpp"

#include <cmath>
#include <cstdint>
#include <optional>

namespace klock {

// Pure. One request about each lock may take a quarter of the time between two renewals. The rest is for the
// takes and the inspections that share the link, and for releases, which are larger than other requests. So a
// release is done long before its lease ends, and needs no renewal while it waits for its turn.
class LinkRate {
 public:
  // So many locks share the latency of one request. A release takes up to 20 KB of memory until its answer.
  static constexpr std::size_t k_locks_in_request = 500;

  explicit LinkRate(Duration ttl) : period_(renewal_interval(ttl) / 4) {}

  // On PostgreSQL, a write needs a further round trip and a commit, however few locks it is about.
  enum class Kind { read, write };

  // A request about `locks` locks has been answered after `took`.
  void note(Kind kind, std::size_t locks, Duration took) {
    std::optional<Duration>& quickest = kind == Kind::read ? quickest_read_ : quickest_write_;
    if (locks <= RequestSize::k_few) quickest = std::min(took, quickest.value_or(took));
    locks_ += static_cast<double>(locks);
    time_ += took - std::min(took, quickest.value_or(latency_of_write()));
    if (time_ <= period_) return;
    locks_ *= Seconds(period_) / Seconds(time_);
    time_ = period_;
  }

  std::size_t renewable_locks() const {
    const Seconds latency = latency_of_write();
    if (time_ + latency == Seconds()) return SIZE_MAX;
    const Seconds of_lock = Seconds(time_) / locks_ + latency / k_locks_in_request;
    return std::max(static_cast<std::size_t>(std::lround(period_ / of_lock)), RequestSize::k_few);
  }

 private:
  using Seconds = std::chrono::duration<double>;

  Duration latency_of_write() const { return quickest_write_.value_or(quickest_read_.value_or(Duration())); }

  const Duration period_;
  std::optional<Duration> quickest_read_, quickest_write_;  // about few locks; these are the latencies
  // The last requests were about so many locks, and took so long beyond the latency. Older ones fade out once
  // that time has reached the period.
  double locks_ = 0;
  Duration time_{};
};

}  // namespace klock
