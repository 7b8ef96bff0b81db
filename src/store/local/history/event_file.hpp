// SPDX-License-Identifier: MIT
#pragma once

#include "lease/event.hpp"
#include "store/local/history/state_file.hpp"
#include "util/result.hpp"

#include <string>

namespace klock {

// The audit log of the local store: `events.log`, JSON lines, in the state directory (state_directory.hpp),
// or in a lock directory that was chosen. Its size is bounded: a file that is full becomes `events.log.1`,
// replacing the previous one. Holds that have not ended are carried over (open_holds.hpp). Thread-safe; many
// processes write at once.
class EventFile {
 public:
  // `chosen`: as for LockDirectory. Touches nothing.
  explicit EventFile(const std::string& chosen);

  // Errors: refused, system; also if there is no place for a log.
  Status append(const Event& event) const;

  // Whether append() is likely to succeed. Creates the file if needed.
  bool takes_events() const;

  // Skips lines that are not events. A missing file has no events. Errors as above.
  Result<EventPage> read(const EventQuery& query) const;

  // The holds without an end; see OpenHolds::events(). Empty if the log cannot be read.
  std::vector<Event> open_holds() const;

  // For those who log the ends of others, so that each end is logged once. Blocks for a second at most. The
  // lock ends with the descriptor; that is closed if the log cannot be written or locked.
  Fd lock() const;

  std::optional<Finding> examine() const { return file_.examine(); }

 private:
  void make_room(const Fd& file) const;
  // Whole lines from `position` on, which is advanced.
  Result<std::string> lines_from(std::string& position) const;

  StateFile file_;
};

}  // namespace klock
