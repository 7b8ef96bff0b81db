// SPDX-License-Identifier: MIT
// The figures behind `klock stats`: counts and histograms for each group of lock names.
#pragma once

#include "lease/event.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// A histogram of durations. Bucket 0 counts those below a millisecond, and bucket i those from 2^((i-1)/4) ms
// to below 2^(i/4) ms. As the buckets grow by the fourth root of 2, a percentile is at most 19 % too long.
struct Histogram {
  static constexpr std::size_t k_buckets = 128;  // the last bucket takes everything from about 35 days on

  std::array<std::uint64_t, k_buckets> counts{};
  std::uint64_t sum_ms = 0;
  std::uint64_t max_ms = 0;

  static std::size_t bucket_of(Milliseconds time);
  static Milliseconds upper_bound(std::size_t bucket);

  void add(Milliseconds time);
  std::uint64_t total() const;
  // The duration that `share` (0 to 1) of the samples did not exceed; nullopt if there are no samples.
  std::optional<Milliseconds> percentile(double share) const;
};

// The statistics of all locks in one group. The size of the struct does not depend on the number of lock
// names.
struct GroupStatistics {
  static constexpr std::size_t k_kinds = 13;  // the kinds of event that are counted

  std::string group;
  std::int64_t since_wall_ms = 0;               // the time of the first event; 0: unknown
  std::array<std::uint64_t, k_kinds> counts{};  // by EventKind
  std::uint64_t refused = 0;                    // attempts that found the lock busy and did not wait
  std::uint64_t unrenewed_ttl_ms = 0;           // the ttl of the latest hold that nobody renews
  std::uint64_t ttl_ms = 0;                     // the ttl of the latest renewed hold; 0: none
  Histogram waited;                             // how long the waits for the lock took
  Histogram held;                               // lengths of holds that are renewed or need no renewal
  Histogram unrenewed;                          // lengths of holds that nobody renews
  Histogram late;                               // late renewals: time since the last confirmation

  std::uint64_t succeeded = 0;  // the number of runs that succeeded; see RunResult
  std::uint64_t failed = 0;
  std::int64_t last_success_wall_ms = 0;  // 0: none
  std::int64_t last_failure_wall_ms = 0;
  std::int64_t read_wall_ms = 0;  // when these figures were read, by the clock that gave the other times

  std::uint64_t count(EventKind kind) const { return counts.at(static_cast<std::size_t>(kind)); }
  // attempts() is the number of claims for the group's locks, and conflicts() counts those that found the
  // lock busy.
  std::uint64_t attempts() const;
  std::uint64_t conflicts() const { return count(EventKind::waiting) + refused; }

  void add(const Event& event);
};

// The holds and waiters of a group at one moment.
struct GroupActivity {
  Milliseconds oldest_hold{};  // the age of the oldest hold; 0: nothing is held
  std::size_t waiters = 0;
};
using Activities = std::map<std::string, GroupActivity>;  // by group
Activities activities_of(const std::vector<LockState>& states);

// How many groups a store keeps. Events of further groups are counted under k_other_group. When a lock of
// such a further group is acquired, its group may replace a group that has been unused for 30 days. From its
// second acquisition on, it may also replace a group that has had only one.
inline constexpr std::size_t k_most_groups = 500;
inline constexpr std::string_view k_other_group = "(other)";

// Sorts the groups by name and adds up those with the same name.
std::vector<GroupStatistics> merged(std::vector<GroupStatistics> groups);

// Counts each event for the one of `groups` that Event::group names, if there is one.
void add_to_groups(std::vector<GroupStatistics>& groups, const std::vector<Event>& events);

// The group of a name: `chosen` (--group), else the name up to the first colon.
std::string group_of(std::string_view name, std::string_view chosen);
// Returns the claim with its group filled into Claim::who, where a store keeps it.
Claim with_group(Claim claim);

}  // namespace klock
