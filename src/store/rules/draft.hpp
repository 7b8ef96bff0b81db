// SPDX-License-Identifier: MIT
// A record while a rule edits it. The draft notes each edit, and finish() turns the edits into a Change.
#pragma once

#include "store/rules/rules.hpp"

#include <map>
#include <set>
#include <string>
#include <vector>

namespace klock::rules {

// A silent waiter keeps its entry for this long, as it may be reconnecting. It blocks nobody meanwhile.
inline constexpr Time k_silent_waiter_life = std::chrono::seconds(30);

inline Time as_time(Duration time) {
  return std::chrono::ceil<Time>(time);
}
// Rounds down, and never gives a negative time.
inline Milliseconds in_ms(Time time) {
  return std::chrono::floor<Milliseconds>(std::max(time, Time()));
}

// A new entry for the caller, whose lease starts at `now`.
Entry entry_for(const Caller& caller, State state, Time now);

// A pointer or reference to an entry stays valid until that entry is erased.
class Draft {
 public:
  explicit Draft(const Record& record);

  Time now() const { return record_.now; }
  // What the store's clock may have shown when the record was read, as now() may be from before that.
  Time latest_now() const { return now() + as_time((record_.received - record_.sent) * 101 / 100); }
  // The deadline for a process whose lease ends at `expires` by the store's clock.
  Instant deadline_for(Time expires) const;

  const Header& header() const { return header_; }
  const Entry* find(const std::string& id) const;
  std::vector<const Entry*> holds() const;    // see Entry::occupies(); in the order of their fences
  std::vector<const Entry*> waiters() const;  // in the order of the queue
  std::vector<const Entry*> joined_to(const Entry& hold) const;
  std::size_t count_holders() const;  // the holds, and the runs that have joined them
  // When the hold ends without a renewal.
  Time end_of(const Entry& hold) const;
  Holder holder_of(const Entry& hold) const;

  Header& edit_header();
  Entry& edit(const Entry& entry);
  Entry& put(Entry entry);
  void erase(const Entry& entry);
  // Moves the expiry to `until`, but never back. As the only edit, this needs no version.
  void extend(const Entry& entry, Time until);
  void set_mark(StoredMark mark);

  // Adds an event about `entry`. The caller may fill in more details before it adds the next event.
  Event& log(EventKind kind, const Entry& entry);
  Event& log_end(EventKind kind, const Entry& hold, RunResult result);
  // Wakes the process of the hold, and those of the runs that have joined it.
  void wake_holders(const Entry& hold);
  // Call this when a hold has ended or a waiter has left: finish() then wakes the waiters whose turn it is.
  void note_vacancy() { has_vacancy_ = true; }
  // Frees the lock of a hold that has ended at `when`. Logs nothing.
  void remove_hold(const Entry& hold, Time when);
  void note_end_of_hold(Time when);

  // Removes the entries that have expired, and logs their ends.
  void sweep();

  // What the caller knows of its entry once the change is written.
  Memory memory_of(const Caller& caller) const;
  Change finish(bool durable);

 private:
  std::vector<const Entry*> select(bool (*wanted)(const Entry&)) const;

  const Record& record_;
  Header header_;
  std::map<std::string, Entry> entries_;
  std::set<std::string> touched_;  // the entries that were edited, put or erased
  const Entry* extended_ = nullptr;
  bool has_new_header_ = false;
  bool has_vacancy_ = false;
  Change change_;
};

// The result that the statistics count if somebody else than its holder ends the hold.
RunResult result_without_holder(const Entry& hold);

}  // namespace klock::rules
