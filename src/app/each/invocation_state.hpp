// SPDX-License-Identifier: MIT
// What an invocation of `klock each` has done so far: for the reports, for the last line on the terminal, and
// for the record of the job.
#pragma once

#include "app/each/item_marks.hpp"
#include "util/threads/mutex.hpp"

#include <deque>

namespace klock {

// For the main thread, except complete(). No function blocks.
class InvocationState {
 public:
  // Call it only once the marks have been read.
  void update(const Schedule& schedule);
  // Call it after the schedule has heard of the failure.
  void add_failure(const Batch& batch, const Schedule& schedule, const std::string& store, ItemIndex item,
                   const ItemResult& result);

  // For an invocation that has started no item because of `findings`. It has no result of its own.
  void set_findings(ItemFindings findings);
  const std::optional<ItemFindings>& findings() const { return findings_; }

  // For an invocation that has only left items, although its status is not 75.
  void drop_result() { has_result_ = false; }
  bool has_result() const { return has_result_; }

  // Adds the counts and the failures to `report`, with times in boot_ms(). Any thread may call it. Returns
  // nullopt without counts.
  std::optional<BatchReport> complete(BatchReport report, const Batch& batch);

  // "3 done now, 200 done before or by others, 1 failed, 0 left"; "" without counts.
  std::string summary();
  // The last lines about failed items that fit into a job's record, and then a line with the summary and the
  // last failure. If no item has failed, "".
  std::string stored_text(const std::string& name);

 private:
  // An item and its cause must leave room for the counts in the 1,000 bytes of a record.
  static constexpr std::size_t k_longest_part = 300;

  struct Failure {
    ItemIndex item;
    Instant time{};
    std::int64_t mark_ms = 0;
    std::string cause, output;
  };

  Mutex mutex_;
  std::optional<ItemCounts> counts_ KLOCK_GUARDED_BY(mutex_);
  std::optional<Estimate> estimate_ KLOCK_GUARDED_BY(mutex_);
  std::deque<Failure> failures_ KLOCK_GUARDED_BY(mutex_);  // the oldest first
  std::optional<ItemFindings> findings_;
  bool has_result_ = true;
  std::string lines_, last_failure_;
};

}  // namespace klock
