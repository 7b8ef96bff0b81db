// SPDX-License-Identifier: MIT
// Random histories of a job. The record, which is tidied now and then, must agree with a list of all runs.
#include "jobs/job_status.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

namespace klock {
namespace {

enum class RunFate { open, dead, refused, skipped, succeeded, failed };

struct ModelRun {
  Claim claim;
  std::int64_t start_ms;
  RunFate fate;
  int start_step;
  std::int64_t end_ms = 0;
};

struct JobVerdict {
  std::string state = "new";
  std::vector<std::string> results;  // the ids, the newest first
  std::optional<std::int64_t> last_success_ms;
  std::string output;
};

class JobHistory {
 public:
  explicit JobHistory(unsigned seed) : chance_(seed) {}

  void step() {
    ++steps_;
    stored_.now_ms += one_in(40) ? -200 : static_cast<int>(chance_() % 20);
    std::vector<std::ptrdiff_t> open;
    for (const ModelRun& run : runs_)
      if (run.fate == RunFate::open) open.push_back(&run - runs_.data());
    if (one_in(30))
      pause(one_in(2) ? 0 : 50);
    else if (open.empty() || (open.size() < 4 && one_in(3)))
      start();
    else
      end(runs_.begin() + open[chance_() % open.size()]);
    if (one_in(5)) stored_ = tidied(stored_);
  }

  JobVerdict by_record() const {
    const JobRecord record = parse_job(stored_.records.at("n"));
    const auto pause = record.paused_until_ms > stored_.now_ms ? std::optional(Pause()) : std::nullopt;
    const JobStatus job = job_status(record, dead_, pause, stored_.now_ms);
    JobVerdict verdict{std::string(job_state_name(job.state)),
                       {},
                       job.last_success_ms,
                       job.has_failed ? job.runs.front().output : ""};
    for (const JobRun& run : job.runs) verdict.results.push_back(run.id);
    return verdict;
  }

  JobVerdict by_model() const {
    JobVerdict verdict;
    const ModelRun* first = nullptr;
    bool is_running = false;
    for (const ModelRun& run : runs_) {
      if (run.claim.job->is_reader && expect_ms_ != 0) continue;
      if (first == nullptr || run.start_step < first->start_step) first = &run;
      is_running |= run.fate == RunFate::open;
      if (run.fate == RunFate::open || run.fate == RunFate::refused) continue;
      const bool is_good = run.fate == RunFate::skipped || run.fate == RunFate::succeeded;
      verdict.state = is_good ? "ok" : "failed";
      verdict.output = run.fate == RunFate::failed ? "text of " + run.claim.token.id() : "";
      if (is_good) verdict.last_success_ms = run.end_ms;
      if (run.fate != RunFate::skipped) verdict.results.insert(verdict.results.begin(), run.claim.token.id());
    }
    verdict.results.resize(std::min<std::size_t>(verdict.results.size(), 10));
    if (is_running) verdict.state = "running";
    if (expect_ms_ != 0 && first != nullptr &&
        stored_.now_ms - verdict.last_success_ms.value_or(first->start_ms) >= expect_ms_)
      verdict.state = "late";
    if (paused_until_ms_ > stored_.now_ms) verdict.state = "paused";
    return verdict;
  }

 private:
  bool one_in(unsigned count) { return chance_() % count == 0; }

  void write(const std::string& line) {
    stored_.records["n"] +=
        shifted_lines(line, Milliseconds(stored_.now_ms - parse_job_lines(line).at(0).at_ms));
  }

  Claim new_claim() const {
    return {.lock = {"n", "klock:n"}, .token = {std::to_string(steps_)}, .who = {}, .job = JobRef{"n"}};
  }

  void pause(int ms) {
    Event event = event_of(EventKind::paused, new_claim());
    event.held = Milliseconds(ms);
    write(job_line(event));
    paused_until_ms_ = stored_.now_ms + ms;
  }

  void start() {
    Claim claim = new_claim();
    if (one_in(15)) claim.job->expect = Milliseconds(expect_ms_ = static_cast<int>(chance_() % 3) * 300);
    claim.job->is_reader = !claim.job->expect && !one_in(reader_odds_);
    const bool is_refused = claim.job->expect && one_in(2);
    if (is_refused)
      write(expectation_line(claim));
    else
      write(one_in(5) ? joined_line(claim, "outer") : job_line(event_of(EventKind::acquired, claim)));
    runs_.push_back({claim, stored_.now_ms, is_refused ? RunFate::refused : RunFate::open, steps_});
  }

  void end(std::vector<ModelRun>::iterator run) {
    if (one_in(20)) return write(job_line(event_of(EventKind::reclaimed, without_expectation(run->claim))));
    if (one_in(20)) {
      run->fate = RunFate::dead;
      dead_.insert(run->claim.token.id());
      return;
    }
    run->fate = !one_in(failure_odds_) ? RunFate::failed : one_in(3) ? RunFate::skipped : RunFate::succeeded;
    run->end_ms = stored_.now_ms;
    Event event = event_of(EventKind::released, run->claim);
    if (run->fate == RunFate::skipped)
      event.found_done = true;
    else
      event.result = run->fate == RunFate::failed ? RunResult::failed : RunResult::succeeded;
    write(job_line(event));
    if (run->fate == RunFate::failed) write(output_line(run->claim, "text of " + event.id + "\n"));
    std::rotate(run, run + 1, runs_.end());
  }

  static Claim without_expectation(Claim claim) {
    claim.job->expect.reset();
    return claim;
  }

  std::mt19937 chance_;
  const unsigned reader_odds_ = one_in(2) ? 2 : 20;
  const unsigned failure_odds_ = one_in(2) ? 2 : 20;
  StoredJobs stored_{.now_ms = 1'000'000};
  std::vector<ModelRun> runs_;  // in the order of their ends, or else of their starts
  std::set<std::string> dead_;
  std::int64_t paused_until_ms_ = 0;
  int expect_ms_ = 0;
  int steps_ = 0;
};

TEST(JobHistory, TheRecordAgreesWithANaiveModel) {
  std::set<std::string> states;
  for (unsigned seed = 1; seed <= 30; ++seed) {
    JobHistory history(seed);
    for (int step = 0; step < 400; ++step) {
      history.step();
      const JobVerdict got = history.by_record();
      const JobVerdict wanted = history.by_model();
      ASSERT_EQ(std::tie(got.state, got.results, got.last_success_ms, got.output),
                std::tie(wanted.state, wanted.results, wanted.last_success_ms, wanted.output))
          << "seed " << seed << ", step " << step;
      states.insert(got.state);
    }
  }
  EXPECT_EQ(states, (std::set<std::string>{"paused", "late", "running", "failed", "ok", "new"}));
}

}  // namespace
}  // namespace klock
