// SPDX-License-Identifier: MIT
// The event log of the local store: `events.log`, with one line of JSON for each event.
#pragma once

#include "lease/event.hpp"
#include "store/local/history/state_file.hpp"
#include "util/result.hpp"

#include <string>

namespace klock {

// The log is in the state directory (state_directory.hpp), or in the lock directory if the user chose one.
// Its size is bounded: a full file becomes `events.log.1`, replacing the previous one. The newest 1000 holds
// that have not ended stay in the log nevertheless (open_holds.hpp). Thread-safe; many processes write at
// once.
class EventFile {
 public:
  // Touches no file.
  explicit EventFile(const StateDirectory& directory, const char* name = "events.log");

  bool exists() const;

  // Errors: refused, system.
  Status append(const Event& event) const;

  // Whether append() is likely to succeed. Creates the file if needed.
  bool takes_events() const;

  // Returns the events that `query` asks for, sorted by time. Skips lines that are not events. A missing file
  // has no events. Errors: refused, system.
  Result<EventPage> read(const EventQuery& query) const;

  // The holds that have a start here or in `other`, and no end; see OpenHolds::events(). A log that cannot be
  // read counts as empty.
  std::vector<Event> open_holds(const EventFile& other) const;

  // Locks the log for a process that logs the ends of other processes' holds, so that each end is logged
  // once. Blocks for a second at most. The lock lasts until the returned descriptor is closed. The descriptor
  // is not open if the log cannot be written or locked.
  Fd lock() const;

  std::optional<Finding> examine() const { return file_.examine(); }

 private:
  void make_room(const Fd& file) const;
  // Returns the whole lines from `position` on, and advances `position`.
  Result<std::string> lines_from(std::string& position) const;

  StateFile file_;
};

}  // namespace klock
