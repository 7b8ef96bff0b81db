// SPDX-License-Identifier: MIT
// The lines in the record of a job (job_record.hpp). This is a stored format. All functions are pure.
//
// A line is ASCII text. It begins with a newline, which ends a damaged line before it, and has these fields,
// separated by tabs:
//
//   time (ms)  event  held (ms)  result  id  reason  expect (ms)  user  host  key  [flags  [hold  [file]]]
//
// The field `event` is the name of an event of the log. A line that is no such event borrows a name, and has
// no result. Only job_line.cpp knows these encodings:
//
//   a start that gets no hold of its own   waiting, with the id "ID.expect"
//   the start of a joined run              waiting, with the id of the joined hold in `hold`
//   the output of a run                    waiting, with the id "ID.output", text in `reason`, path in `file`
//   `jobs --forget --failed`               waiting, with the id "ID.dismissal"
//   a pause, or its end                    paused, with its length or 0 in `held`, which may be empty
//   a skip by --unless                     released, with no result, and the flag U or a fixed reason
//   a start that fails before its work     acquired and released; all its lines have the flag F if it was
//   refused
#pragma once

#include "lease/event.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// This bound on stored times, in milliseconds, keeps sums of untrusted times in range.
inline constexpr std::int64_t k_latest_job_time = std::int64_t{1} << 47;

// Percent-encodes all but printable ASCII, for a field or a stored name. job_text() is the inverse.
std::string job_field(std::string_view text);
std::string job_text(std::string_view field);

// The line for the event, or "" if the event is of no job, or is neither a start, an end nor a pause. A
// reclaim counts as a start.
std::string job_line(const Event& event);
// The fields from the id on, for a server that adds the others itself. Precondition: Event::job is set.
std::string job_line_tail(const Event& event);

// These lines have this host's present time. Precondition: Claim::job is set.
std::string expectation_line(const Claim& claim);
std::string dismissal_line(const Claim& claim);
std::string joined_line(const Claim& claim, const std::string& hold_id);
std::string output_line(const Claim& claim, std::string_view output, std::string_view file = {});
// The lines of a start that has ended with `status` before any work. `why` may be empty.
std::string failed_start_lines(const Claim& claim, int status, bool is_refusal, std::string_view why);

// Adds `offset` to the time of each line.
std::string shifted_lines(std::string_view lines, Milliseconds offset);

inline constexpr std::size_t k_longest_output_path = 1000;  // bytes, in a record or a report

// What a record keeps of `output`: at most the last ten lines and 1,000 bytes, without blanks at the end.
std::string_view end_of_output(std::string_view output);

// A parsed line. The views point into the parsed text, and are still percent-encoded.
struct JobLine {
  enum class Kind {
    start,        // of a run with a hold of its own, or of a joined run
    end,          // of a run, with or without a result
    skip,         // the end of a run that --unless has skipped: a success, but not a result
    expectation,  // of a start that gets no hold of its own
    output,       // of the run `output_of`; the text is in `reason`
    dismissal,    // of the failures before it
    pause         // its length, or 0 at its end, is in `held`
  };
  Kind kind = Kind::start;
  EventKind event = EventKind::acquired;  // for an end, how the hold has ended
  RunResult result = RunResult::none;     // only an end has a result
  std::int64_t at_ms = 0;
  std::optional<Milliseconds> held, expect;
  // Only the starts and ends of one run share an `id`. `hold` is the id of the run's hold.
  std::string_view text, id, hold, output_of, reason, user, host, key, file;
  bool is_named = false, is_reader = false, is_invocation = false, ends_late = false;  // see JobRef
  bool is_refusal = false;  // see failed_start_lines()

  bool is_start() const { return kind == Kind::start; }
  bool has_result() const { return result != RunResult::none; }
  bool is_success() const { return result == RunResult::succeeded || kind == Kind::skip; }
  // For people, such as "exit 1" or "forced". It is "" for a start.
  std::string result_in_words() const;
};

// `text` is one line without its newline. Further fields, which a later version may add, are ignored.
std::optional<JobLine> parse_job_line(std::string_view text);
// Leaves out the lines that cannot be read.
std::vector<JobLine> parse_job_lines(std::string_view text);

}  // namespace klock
