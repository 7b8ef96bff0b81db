// SPDX-License-Identifier: MIT
#include "app/jobs/job_writer.hpp"

#include "util/random.hpp"

namespace klock {

std::optional<JobRecord> JobWriter::read(const std::string& name) {
  JobStore* const store = context_.store->facets().jobs;
  if (store == nullptr) return std::nullopt;
  const auto stored = store->read_jobs(name, BootClock::now() + time_, {});
  if (!stored) return std::nullopt;
  clock_offset_ = Milliseconds(stored->now_ms - wall_ms());
  return stored->records.empty() ? JobRecord() : parse_job(stored->records.begin()->second);
}

bool JobWriter::append(const std::string& name, const std::string& lines) {
  if (!clock_offset_ && !read(name)) return false;
  JobStore& store = *context_.store->facets().jobs;
  return store.append_to_job(name, shifted_lines(lines, *clock_offset_), BootClock::now() + time_)
      .has_value();
}

bool JobWriter::store_expectation(const Claim& claim) {
  const JobRef& job = *claim.job;
  if (!job.expect) return true;
  const auto record = read(job.name);
  return record &&
         (record->expect.value_or(Milliseconds()) == job.expect || append(job.name, expectation_line(claim)));
}

void JobWriter::note_pause(const LockName& job, Duration time) {
  const Claim claim{.lock = job, .token = {random_hex128().value_or("")}, .who = {}, .job = JobRef{job.name}};
  Event event = event_of(EventKind::paused, claim);
  event.held = std::chrono::ceil<Milliseconds>(time);
  append(job.name, job_line(event));
}

}  // namespace klock
