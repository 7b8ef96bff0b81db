// SPDX-License-Identifier: MIT
// For how many further commands an invocation of `klock each` takes locks ahead, so that no worker waits for
// the store.
#pragma once

#include "util/clock.hpp"

#include <algorithm>
#include <optional>

namespace klock {

// An item that has waited so long for a worker is given back.
inline constexpr Duration k_longest_wait_for_worker = std::chrono::seconds(1);

// Pure. The commands that begin during two requests are enough: the invocation asks again when half of them
// are left.
class Lookahead {
 public:
  explicit Lookahead(std::size_t workers) : workers_(workers) {}

  std::size_t commands() const { return std::min(allowed_, needed()); }

  void on_command_end(Duration took) {
    is_slow_ = took > k_longest_wait_for_worker;
    command_time_ = average(command_time_, std::clamp(took, Duration(1), k_longest_wait_for_worker));
  }
  // `took` is the time from the wish for locks to the answer. The invocation has wanted the locks for `held`
  // commands. That number falls after a lost race, and otherwise grows: slowly, unless no other invocation
  // could use the items.
  void on_taken(Duration took, std::size_t held, bool has_all, bool is_alone) {
    request_time_ = average(request_time_, took);
    allowed_ = std::max(has_all ? (is_alone ? 16 : 2) * held : held * 3 / 4, workers_) - workers_;
  }
  void fall_back() { allowed_ = 0; }

 private:
  // A request costs as much as twenty of its locks, so even a near store gets requests for many.
  static constexpr Duration k_least_request_time = std::chrono::milliseconds(40);

  static Duration average(std::optional<Duration> before, Duration last) {
    return before ? (3 * *before + last) / 4 : last;
  }

  // Rounds up, unless a worker would wait for only a fortieth of its time.
  std::size_t needed() const {
    if (is_slow_ || !command_time_ || !request_time_) return 0;
    const Duration stock =
        std::min(2 * std::max(*request_time_, k_least_request_time), k_longest_wait_for_worker * 3 / 4);
    const Duration rounding =
        *request_time_ * 40 > *command_time_ ? *command_time_ - Duration(1) : Duration();
    return static_cast<std::size_t>((stock * static_cast<int>(workers_) + rounding) / *command_time_);
  }

  const std::size_t workers_;
  std::optional<Duration> command_time_, request_time_;
  std::size_t allowed_ = 0;
  bool is_slow_ = false;
};

}  // namespace klock
