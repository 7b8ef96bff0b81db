// SPDX-License-Identifier: MIT
// Adds the lines to the records of jobs that no store writes by itself (jobs/job_line.hpp).
#pragma once

#include "app/context.hpp"
#include "jobs/job_record.hpp"

namespace klock {

// Best effort: each request is one attempt, and failures are not reported. A JobWriter is short-lived, as it
// has a KeptConnection, and compares the store's clock with ours only once.
class JobWriter {
 public:
  static constexpr Duration k_brief = std::chrono::seconds(1);  // for a store that may be away

  // Each request gets `time`, but at most --store-timeout.
  explicit JobWriter(const Context& context, Duration time = k_brief)
      : context_(context), time_(std::min(time, context.settings.store_timeout.value)) {}

  // Returns an empty record if the job has none, and nullopt on failure.
  std::optional<JobRecord> read(const std::string& name);

  // Appends `lines`, and converts their times from our clock to the store's. Returns false on failure.
  bool append(const std::string& name, const std::string& lines);

  // For a start that gets no hold, or not yet. Sends nothing without an expectation, and writes nothing if
  // the record has the same. Returns false on failure. Precondition: Claim::job is set.
  bool store_expectation(const Claim& claim);

  // Keeps the row of the job in `klock jobs` for `time`, which is 0 at the end of a pause.
  void note_pause(const LockName& job, Duration time);

 private:
  const Context& context_;
  const Duration time_;
  const KeptConnection connection_{*context_.store};
  std::optional<Milliseconds> clock_offset_;
};

}  // namespace klock
