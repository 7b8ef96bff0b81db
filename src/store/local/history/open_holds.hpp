// SPDX-License-Identifier: MIT
#pragma once

#include "lease/event.hpp"

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Finds the holds that have a start but no end in the lines of a local log (event_file.hpp). Besides
// `acquired`, a line with the event "open" tells of a hold that goes on; an older klock skips such lines.
// Pure. The lines are searched, not parsed, as a run may have to wait for this.
class OpenHolds {
 public:
  // Whole lines, oldest first. They must outlive this object.
  explicit OpenHolds(std::string_view lines);

  // The `acquired` event of each, with the time of the next incompatible hold: 0 if there is none.
  std::vector<Event> events() const;
  // An "open" line for each, or for the newest `most`.
  std::vector<std::string> lines(std::size_t most) const;

  static std::string line_of(const Event& acquired);

 private:
  struct OpenHold {
    std::string_view line;
    std::string_view next = {};  // the line that started the next incompatible hold
  };
  void take(std::string_view line);

  std::map<std::string_view, std::map<std::string_view, OpenHold>> open_;  // by key and id
  // The fence of each hold that has ended, by id and key.
  std::map<std::pair<std::string_view, std::string_view>, std::string_view> ended_;
};

}  // namespace klock
