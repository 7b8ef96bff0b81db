// SPDX-License-Identifier: MIT
// The statistics of a store that only appends events. A change then never waits for a counter that other
// locks share. Now and then somebody adds the uncounted events to the stored summary, and a reader adds the
// rest.
#pragma once

#include "lease/statistics.hpp"

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock::rules {

// What the statistics need of an event beside event_json(), as JSON in printable ASCII.
std::string counting_text(const Event& event);
// Joins both texts again. nullopt: see parse_event().
std::optional<Event> parse_uncounted(std::string_view event, std::string_view counting);

// The groups, of which there are k_most_groups at most.
class Summary {
 public:
  // Parses what text() gave. What cannot be understood counts as nothing.
  explicit Summary(std::string_view text);
  std::string text() const;

  void add(const Event& event);
  // Sorted by name.
  std::vector<GroupStatistics> groups(std::int64_t now_wall_ms) const;

 private:
  struct Group {
    GroupStatistics figures;
    std::int64_t used_wall_ms = 0;
    bool is_regular = false;  // its locks have been acquired at least twice
  };

  Group& group_for(const Event& event);
  bool comes_again(const std::string& name);
  bool drop_oldest(std::int64_t unused_since_ms, bool only_one_off);

  std::map<std::string, Group> groups_;
  std::deque<std::string> turned_away_;  // digests of the latest groups that found no room
};

}  // namespace klock::rules
