// SPDX-License-Identifier: MIT
// The report that an invocation of `klock each` stores about itself. This is a stored format, which "Reports
// of batches" in src/INTERNALS.md defines. All functions are pure.
#pragma once

#include "jobs/mark_kinds.hpp"

namespace klock {

inline constexpr std::size_t k_largest_report = std::size_t{100} << 10;  // bytes
inline constexpr std::size_t k_most_failures = 100;                      // in a report, and on display
inline constexpr std::size_t k_longest_output_line = 200;                // bytes
inline constexpr std::size_t k_output_lines = 3;
inline constexpr std::size_t k_longest_output =
    k_output_lines * (k_longest_output_line + 1) - 1;  // of ItemFailure::output

// A last report has one of two places, according to whether it has failures. The former also keeps the
// failures of earlier invocations; see kept_report().
inline constexpr char k_report_with_failures[] = "failed";
inline constexpr char k_report_without_failures[] = "other";

std::vector<MarkName> as_marks(const std::vector<ReportName>& names);

// How long a report in `place` is kept after its last write. nullopt: no report can have that place.
std::optional<Milliseconds> report_life(std::string_view place);

struct StoredReport {
  std::string text;         // "": there is none
  std::int64_t now_ms = 0;  // by the clock of the report's server
};

// When a batch will probably end.
struct Estimate {
  std::int64_t end_ms = 0;
  std::int64_t until_ms = 0;  // the estimate lapses then, unless a further mark has appeared

  bool operator==(const Estimate&) const = default;
  // The time to go, which is at least a second. nullopt once the estimate has lapsed.
  std::optional<Milliseconds> remaining_at(std::int64_t now_ms) const;
};

struct ItemFailure {
  std::string item, cause;  // may be cut
  std::string lock;         // the name of the item's lock, which begins with that of the batch and a colon
  std::string key;          // of the item's mark
  std::string host;
  std::int64_t time_ms = 0;
  std::string output = {};       // the last lines of the attempt, with --output-dir; "": none
  std::string output_file = {};  // the path on `host` of an output that is not stored; never opened
  std::int64_t mark_ms = 0;  // the time in a mark under `key` that was for another file or version; 0: none

  bool operator==(const ItemFailure&) const = default;
};

// All texts of a stored report are untrusted, and its times are by the store's clock.
struct BatchReport {
  std::string id;  // of the invocation's hold
  std::string user, host;
  std::string key;
  std::int64_t start_ms = 0, time_ms = 0;  // of the invocation's hold, and of the write
  std::size_t items = 0, done = 0, done_here = 0;
  std::size_t failed_here = 0;
  std::size_t failed = 0;  // the part of `failed_here` that is not known to be done since
  bool only_left = false;  // the invocation has ended with status 75
  std::optional<Estimate> estimate = {};
  std::vector<ItemFailure> failures = {};  // the last k_most_failures of `failed`, the oldest first
  // `failures` are those of all invocations, and outlast a success. Only then do the two numbers count.
  bool is_kept = false;
  std::size_t unlisted = 0;     // failures without room in the report
  std::size_t most_failed = 0;  // a successful invocation with so many items can end those

  bool operator==(const BatchReport&) const = default;
  std::size_t dropped() const { return is_kept ? unlisted : failed - failures.size(); }
};

// Printable ASCII and newlines, at most k_largest_report bytes. `offset_ms` is added to each time.
std::string report_text(const BatchReport& report, const LockName& batch, std::int64_t offset_ms);
// nullopt if the text is empty or damaged.
std::optional<BatchReport> parse_report(std::string_view text, const LockName& batch);

}  // namespace klock
