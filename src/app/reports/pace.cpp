// SPDX-License-Identifier: MIT
#include "app/reports/pace.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_pace_time = std::chrono::seconds(30);
constexpr std::size_t k_pace_marks = 20;
// An estimate lapses once no mark has appeared for so many gaps, and at least for this time.
constexpr double k_most_silent_gaps = 10;
constexpr double k_least_silence_ms = 60'000;

}  // namespace

// A count can fall if somebody clears marks.
void Pace::note(std::size_t done, Instant now) {
  if (!latest_ || done != latest_->done) latest_ = {done, latest_ ? std::max(now, latest_->since) : now};
  if (!confirmed_.empty() && done < confirmed_.back().done) confirmed_.clear();
}

void Pace::confirm(std::size_t workers) {
  if (!latest_ || (!confirmed_.empty() && confirmed_.back().done == latest_->done)) return;
  confirmed_.push_back(*latest_);
  const std::size_t marks = std::max(k_pace_marks, 3 * workers);
  while (confirmed_.size() > 2 && latest_->since - confirmed_[1].since >= k_pace_time &&
         latest_->done - confirmed_[1].done >= marks)
    confirmed_.pop_front();
}

std::optional<Estimate> Pace::estimate(std::size_t total, Duration least_gap) const {
  if (confirmed_.size() < 2 || latest_->done >= total) return std::nullopt;
  const Count& first = confirmed_.front();
  const Count& last = confirmed_.back();
  using Gap = std::chrono::duration<double, std::milli>;
  const double gap_ms =
      std::max<Gap>(Gap(last.since - first.since) / static_cast<double>(last.done - first.done), least_gap)
          .count();
  const auto after = [](Instant time, double ms) { return boot_ms(time) + static_cast<std::int64_t>(ms); };
  return Estimate{after(last.since, gap_ms * static_cast<double>(total - last.done)),
                  after(latest_->since, std::max(k_most_silent_gaps * gap_ms, k_least_silence_ms))};
}

}  // namespace klock
