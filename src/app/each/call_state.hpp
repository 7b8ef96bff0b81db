// SPDX-License-Identifier: MIT
// What the dispatcher of a call of `klock each` lets its klock process know: for the reports, for the last
// line on the terminal, and for the record of the job.
#pragma once

#include "app/each/item_run.hpp"

#include <array>
#include <atomic>

namespace klock {

// Lives in shared memory, and so outlasts the dispatcher. Only the dispatcher changes it. No function blocks.
class CallState {
 public:
  // Call it only once the marks have been read.
  void update(const Batch& batch, const Schedule& schedule);
  // Call it after the schedule has heard of the failure. See ItemFailure for `mark_ms`.
  void add_failure(const Batch& batch, const Schedule& schedule, const std::string& store,
                   std::string_view item, const ItemResult& result, std::int64_t mark_ms);

  // For a list that is refused after the marks have been read.
  void set_refusal(const std::string& message);

  // For a call that has only left items, although its status is not 75.
  void drop_result() { has_result_ = false; }
  bool has_result() const { return has_result_; }

  // Adds the counts and the failures to `report`, with times in boot_ms(). Any thread may call it. Returns
  // nullopt without counts, and if the dispatcher is in the middle of a change.
  std::optional<BatchReport> complete(BatchReport report, const Batch& batch);

  // These two are for the time after the dispatcher's end.
  // "3 done now, 200 done before or by others, 1 failed, 0 left"; "" without counts.
  std::string summary() const;
  // The last lines about failed items that fit into a job's record, and then a line with the summary and the
  // last failure. If no item has failed, the refusal or "".
  std::string stored_text(const std::string& name) const;

 private:
  // An item and its cause must leave room for the counts in the 1,000 bytes of a record.
  static constexpr std::size_t k_longest_part = 300;

  // The arrays of characters end in NUL.
  struct Failure {
    std::size_t position = 0;  // in the list
    Instant time{};
    std::int64_t mark_ms = 0;
    std::array<char, k_longest_part + 1> cause{};
    std::array<char, k_longest_output + 1> output{};
  };
  struct Progress {
    std::optional<ItemCounts> counts;
    std::optional<Estimate> estimate;
    std::array<Failure, k_most_failures> failures;  // the oldest first
    std::size_t listed = 0;
  };

  void take_counts(const Batch& batch, const Schedule& schedule);

  // It is odd during a change of `progress_`. A mutex would let a frozen klock process block the dispatcher.
  std::atomic<std::uint64_t> version_ = 0;
  Progress progress_;
  bool has_result_ = true;
  std::array<char, 1024> lines_{}, last_failure_{};
};

}  // namespace klock
