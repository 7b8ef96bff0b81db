// SPDX-License-Identifier: MIT
#include "lease/statistics.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>

namespace klock {
namespace {

constexpr double k_buckets_per_octave = 4;

void add_up(GroupStatistics& sum, const GroupStatistics& more) {
  sum.since_wall_ms = std::min(sum.since_wall_ms, more.since_wall_ms);
  for (std::size_t i = 0; i < sum.counts.size(); ++i) sum.counts.at(i) += more.counts.at(i);
  sum.refused += more.refused;
  sum.succeeded += more.succeeded;
  sum.failed += more.failed;
  sum.last_success_wall_ms = std::max(sum.last_success_wall_ms, more.last_success_wall_ms);
  sum.last_failure_wall_ms = std::max(sum.last_failure_wall_ms, more.last_failure_wall_ms);
  for (const auto times : {&GroupStatistics::waited, &GroupStatistics::held, &GroupStatistics::unrenewed,
                           &GroupStatistics::late}) {
    Histogram& to = sum.*times;
    const Histogram& from = more.*times;
    for (std::size_t i = 0; i < to.counts.size(); ++i) to.counts.at(i) += from.counts.at(i);
    to.sum_ms += from.sum_ms;
    to.max_ms = std::max(to.max_ms, from.max_ms);
  }
}

}  // namespace

std::size_t Histogram::bucket_of(Milliseconds time) {
  if (time.count() < 1) return 0;
  const double bucket = std::floor(std::log2(static_cast<double>(time.count())) * k_buckets_per_octave) + 1;
  return std::min(static_cast<std::size_t>(bucket), k_buckets - 1);
}

Milliseconds Histogram::upper_bound(std::size_t bucket) {
  return Milliseconds(std::llround(std::exp2(static_cast<double>(bucket) / k_buckets_per_octave)));
}

void Histogram::add(Milliseconds time) {
  const auto ms = static_cast<std::uint64_t>(std::max<std::int64_t>(time.count(), 0));
  ++counts.at(bucket_of(time));
  sum_ms += ms;
  max_ms = std::max(max_ms, ms);
}

std::uint64_t Histogram::total() const {
  return std::accumulate(counts.begin(), counts.end(), std::uint64_t{0});
}

std::optional<Milliseconds> Histogram::percentile(double share) const {
  const std::uint64_t all = total();
  if (all == 0) return std::nullopt;
  const auto wanted = std::max<double>(1, std::ceil(share * static_cast<double>(all)));
  std::uint64_t seen = 0;
  for (std::size_t bucket = 0; bucket < counts.size(); ++bucket) {
    seen += counts[bucket];
    if (static_cast<double>(seen) < wanted) continue;
    const Milliseconds longest(static_cast<std::int64_t>(max_ms));
    return bucket == 0 ? Milliseconds(0) : std::min(upper_bound(bucket), longest);
  }
  return Milliseconds(static_cast<std::int64_t>(max_ms));
}

std::uint64_t GroupStatistics::attempts() const {
  const std::uint64_t ended = count(EventKind::acquired) + count(EventKind::timed_out) +
                              count(EventKind::gave_up) + count(EventKind::skipped);
  return std::max(ended, conflicts());  // the end of a killed waiter may not have been counted
}

void GroupStatistics::add(const Event& event) {
  if (!is_counted(event.kind)) return;
  if (event.result == RunResult::succeeded) {
    ++succeeded;
    last_success_wall_ms = event.wall_ms();
  } else if (event.result == RunResult::failed) {
    ++failed;
    last_failure_wall_ms = std::max(last_failure_wall_ms, event.wall_ms());  // a failure may be logged late
  }
  if (event.result_only) return;
  ++counts.at(static_cast<std::size_t>(event.kind));
  if (since_wall_ms == 0) since_wall_ms = event.wall_ms();
  if (event.kind == EventKind::timed_out && event.waited == Milliseconds(0)) ++refused;
  if (event.kind == EventKind::acquired && event.waited) waited.add(*event.waited);
  if (event.held) (event.unrenewed ? unrenewed : held).add(*event.held);
  if (event.kind == EventKind::renewed_late && event.late) late.add(*event.late);
  if (event.ttl)
    (event.unrenewed ? unrenewed_ttl_ms : ttl_ms) =
        static_cast<std::uint64_t>(std::max<std::int64_t>(event.ttl->count(), 0));
}

std::vector<GroupStatistics> merged(std::vector<GroupStatistics> groups) {
  std::sort(groups.begin(), groups.end(), [](const auto& a, const auto& b) { return a.group < b.group; });
  std::vector<GroupStatistics> sums;
  for (GroupStatistics& group : groups) {
    if (!sums.empty() && sums.back().group == group.group)
      add_up(sums.back(), group);
    else
      sums.push_back(std::move(group));
  }
  return sums;
}

void add_to_groups(std::vector<GroupStatistics>& groups, const std::vector<Event>& events) {
  for (const Event& event : events)
    if (const auto group = std::find_if(groups.begin(), groups.end(),
                                        [&](const auto& one) { return one.group == event.group; });
        group != groups.end())
      group->add(event);
}

Activities activities_of(const std::vector<LockState>& states) {
  Activities activities;
  for (const LockState& state : states) {
    for (const Holder& holder : state.holders) {
      if (holder.cooldown || !holder.held) continue;
      Milliseconds& oldest = activities[group_of(state.lock.name, holder.who.group)].oldest_hold;
      oldest = std::max(oldest, *holder.held);
    }
  }
  for (const auto& [state, waiter] : distinct_waiters(states))
    ++activities[group_of(state->lock.name, waiter->who.group)].waiters;
  return activities;
}

std::string group_of(std::string_view name, std::string_view chosen) {
  return std::string(chosen.empty() ? name.substr(0, name.find(':')) : chosen);
}

Claim with_group(Claim claim) {
  claim.who.group = group_of(claim.lock.name, claim.group);
  return claim;
}

}  // namespace klock
