// SPDX-License-Identifier: MIT
// Finds the holds that have a start but no end in the lines of a local log (event_file.hpp).
#pragma once

#include "lease/event.hpp"

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// A hold starts with an `acquired` line. A line with the event "open" also says that a hold goes on. This
// class touches no file. For speed it searches the lines instead of parsing them, as a run may have to wait
// for it.
class OpenHolds {
 public:
  // `lines` are whole lines, oldest first, and must outlive this object.
  explicit OpenHolds(std::string_view lines);

  // The `acquired` event of each open hold. Its time is replaced by the start of the next conflicting hold,
  // or by 0 if there is none.
  std::vector<Event> events() const;
  // An "open" line for each open hold, but only for the newest `most` of them.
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
