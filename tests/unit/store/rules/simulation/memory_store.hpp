// SPDX-License-Identifier: MIT
// A store for one lock that keeps the contract of rules/record.hpp and promises nothing more. It can be given
// a bug, to show that the simulation finds it.
#pragma once

#include "store/rules/driver/backend.hpp"
#include "unit/store/rules/simulation/scheduler.hpp"

namespace klock::simulation {

enum class Bug {
  none,
  // These break the backend's contract.
  ignores_version,
  ignores_expiry,  // of the entries that a change replaces
  ignores_durability,
  renewal_needs_version,  // of the record, instead of only that of the entry
  logs_conflicts,         // writes the events of a change that has lost
  // These falsify what the rules read, which has the effect of a wrong rule.
  admits_readers_to_writer,
  admits_extra_slot,
  deadline_from_reply,
  fence_from_clock,
  restores_any_hold,
  ignores_mark,
  ignores_queue,
  waits_for_the_dead
};

class MemoryStore {
 public:
  // The clock is faster than that of the clients by `drift_per_mille`, which may be negative.
  MemoryStore(Scheduler& scheduler, Bug bug, int drift_per_mille);

  Bug bug() const { return bug_; }
  rules::Time now() const;
  rules::Record read(const rules::Query& query) const;
  // `version` is that of the record from which the change was made. False: a conflict.
  bool write(std::uint64_t version, const rules::Change& change);
  std::uint64_t claim_priority(rules::Time time);

  // The true state, whatever the bug is.
  std::vector<const rules::Entry*> entries() const;
  const rules::Entry* find(const std::string& id) const;
  const std::vector<Event>& log() const { return log_; }

  // Undoes some of the changes since the last durable one, the latest first.
  void crash();
  void step_clock(rules::Time step) { clock_offset_ += step; }
  // Deletes the entry as an administrator might, without a new version.
  void delete_entry(const std::string& id);

 private:
  struct Data {
    std::uint64_t version = 0;
    rules::Header header;
    rules::Time priority_until{};
    std::map<std::string, std::shared_ptr<const rules::Entry>> entries;
    std::map<std::string, rules::StoredMark> marks;
    std::size_t log_size = 0;
  };

  bool is_unchanged(std::uint64_t version, const rules::Change& change) const;
  void replace(const rules::Change& change);
  void falsify(rules::Record& record) const;

  Scheduler& scheduler_;
  const Bug bug_;
  const int drift_per_mille_;
  rules::Time clock_offset_;
  std::uint64_t last_version_ = 0;  // survives a crash, so that no version comes twice
  Data data_;
  std::vector<Data> undo_;  // the data before each change that a crash may undo
  std::vector<Event> log_;
};

}  // namespace klock::simulation
