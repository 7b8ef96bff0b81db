// SPDX-License-Identifier: MIT
// The output of `klock stats --prometheus`. statistics_prometheus() is declared in
// output/statistics/statistics.hpp.
#include "output/prometheus.hpp"
#include "output/statistics/statistics.hpp"

#include <algorithm>
#include <string_view>

namespace klock {
namespace {

// One Prometheus bucket combines this many of klock's buckets, and so spans two doublings of the time.
// Prometheus has no use for finer buckets.
constexpr std::size_t k_buckets_per_step = 8;

class Exposition {
 public:
  Exposition(const std::vector<GroupStatistics>& groups, const std::string& store)
      : groups_(groups), store_(label_value(store)) {}

  std::string text(const std::optional<Activities>& activities) {
    events();
    counter("klock_conflicts_total", "Attempts that found the lock busy.",
            [](const GroupStatistics& group) { return group.conflicts(); });
    counter("klock_succeeded_total", "Runs whose command exited 0 with the lock held to the end.",
            [](const GroupStatistics& group) { return group.succeeded; });
    counter("klock_failed_total", "Runs whose command was started and did not succeed.",
            [](const GroupStatistics& group) { return group.failed; });
    timestamp("klock_last_success_timestamp_seconds", "When a run last succeeded; 0 if none has.",
              &GroupStatistics::last_success_wall_ms);
    timestamp("klock_last_failure_timestamp_seconds", "When a run last failed; 0 if none has.",
              &GroupStatistics::last_failure_wall_ms);
    if (activities) gauges(*activities);
    histogram("klock_wait_seconds", "Time waited before the lock was acquired.", &GroupStatistics::waited);
    histogram("klock_hold_seconds", "Time that the lock was held.", &GroupStatistics::held);
    histogram("klock_unrenewed_hold_seconds", "Hold time of leases that are not renewed.",
              &GroupStatistics::unrenewed);
    histogram("klock_late_renewal_seconds", "Time between a late renewal and the one before it.",
              &GroupStatistics::late);
    return std::move(text_);
  }

 private:
  std::string labels(const GroupStatistics& group, const std::string& more = {}) const {
    return labels(group.group, more);
  }
  std::string labels(const std::string& group, const std::string& more = {}) const {
    return "{store=\"" + store_ + "\",group=\"" + group + "\"" + more + "}";
  }

  void timestamp(const std::string& name, const char* help, std::int64_t GroupStatistics::*wall_ms) {
    text_ += metric_header(name, help, "gauge");
    for (const GroupStatistics& group : groups_)
      text_ += name + labels(group) + " " + metric_seconds(static_cast<std::uint64_t>(group.*wall_ms)) + "\n";
  }

  void gauges(const Activities& activities) {
    Activities labelled;
    for (const GroupStatistics& group : groups_) labelled.try_emplace(group.group);
    for (const auto& [group, activity] : activities) {
      GroupActivity& sum = labelled[label_value(group)];
      sum.oldest_hold = std::max(sum.oldest_hold, activity.oldest_hold);
      sum.waiters += activity.waiters;
    }
    text_ += metric_header("klock_oldest_hold_seconds",
                           "Age of the oldest current hold; 0 if nothing is held.", "gauge");
    for (const auto& [group, activity] : labelled)
      text_ += "klock_oldest_hold_seconds" + labels(group) + " " +
               metric_seconds(static_cast<std::uint64_t>(activity.oldest_hold.count())) + "\n";
    text_ += metric_header("klock_waiters", "Claims that wait in the queues.", "gauge");
    for (const auto& [group, activity] : labelled)
      text_ += "klock_waiters" + labels(group) + " " + std::to_string(activity.waiters) + "\n";
  }

  void events() {
    const std::string name = "klock_events_total";
    text_ += metric_header(name, "What happened to locks, by kind of event.", "counter");
    for (const GroupStatistics& group : groups_)
      for (std::size_t kind = 0; kind < group.counts.size(); ++kind)
        text_ += name +
                 labels(group, ",event=\"" + std::string(event_name(static_cast<EventKind>(kind))) + "\"") +
                 " " + std::to_string(group.counts.at(kind)) + "\n";
  }

  template <class Value>
  void counter(const std::string& name, const char* help, Value value) {
    text_ += metric_header(name, help, "counter");
    for (const GroupStatistics& group : groups_)
      text_ += name + labels(group) + " " + std::to_string(value(group)) + "\n";
  }

  void histogram(const std::string& name, const char* help, Histogram GroupStatistics::*member) {
    text_ += metric_header(name, help, "histogram");
    for (const GroupStatistics& group : groups_) {
      const Histogram& times = group.*member;
      std::uint64_t below = 0;
      for (std::size_t bucket = 0; bucket < times.counts.size(); ++bucket) {
        below += times.counts.at(bucket);
        if (bucket % k_buckets_per_step != k_buckets_per_step - 1 || bucket + 1 == times.counts.size())
          continue;
        const auto bound = static_cast<std::uint64_t>(Histogram::upper_bound(bucket).count());
        text_ += name + "_bucket" + labels(group, ",le=\"" + metric_seconds(bound) + "\"") + " " +
                 std::to_string(below) + "\n";
      }
      const std::string total = std::to_string(times.total());
      text_ += name + "_bucket" + labels(group, ",le=\"+Inf\"") + " " + total + "\n";
      text_ += name + "_sum" + labels(group) + " " + metric_seconds(times.sum_ms) + "\n";
      text_ += name + "_count" + labels(group) + " " + total + "\n";
    }
  }

  const std::vector<GroupStatistics>& groups_;
  const std::string store_;
  std::string text_;
};

}  // namespace

std::string statistics_prometheus(const std::vector<GroupStatistics>& groups, const std::string& store,
                                  const std::optional<Activities>& activities) {
  std::vector<GroupStatistics> labelled = groups;
  for (GroupStatistics& group : labelled) group.group = label_value(group.group);
  // Two group names may give the same label value. Merge such groups, because a duplicate series makes the
  // whole scrape fail.
  return Exposition(merged(std::move(labelled)), store).text(activities);
}

}  // namespace klock
