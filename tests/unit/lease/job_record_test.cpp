// SPDX-License-Identifier: MIT
#include "lease/jobs/job_record.hpp"

#include "lease/jobs/job_status.hpp"
#include "output/jobs/jobs.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <sstream>

namespace klock {
namespace {

std::string line_of_run(int run, std::int64_t at_ms, RunResult result,
                        std::optional<Milliseconds> expect = {}) {
  Event event;
  event.wall_us = at_ms * 1000;
  event.kind = result == RunResult::none ? EventKind::acquired : EventKind::released;
  event.lock = {"n", "klock:n"};
  event.id = std::to_string(run);
  event.who.host = "db1.example.com";
  event.result = result;
  event.job = JobRef{"n", expect};
  return job_line(event);
}

JobStatus judged(const std::string& record, std::int64_t now_ms = 0) {
  return job_status(parse_job(record), {}, {}, now_ms);
}

TEST(JobRecord, TheStoredFormatIsRead) {
  const JobRecord record = parse_job(
      "\n1000\tacquired\t\t\tab\t\t60000\tann\tdb%091\tklock:n"
      "\n1500\treleased\t500\tfailed\tab\texit 3\t\tann\tdb%091\tklock:n\ta later field");
  ASSERT_EQ(record.ended.size(), 1U);
  EXPECT_EQ(record.ended[0].start_ms, 1000);
  EXPECT_EQ(record.ended[0].result, "exit 3");
  EXPECT_EQ(record.ended[0].host, "db\t1");
  EXPECT_EQ(record.expect, Milliseconds(60000));
  EXPECT_TRUE(record.open.empty());
}

TEST(JobRecord, LatenessCountsFromTheLastSuccessOrElseTheFirstStart) {
  std::string record = line_of_run(1, 100, RunResult::none, Milliseconds(50));
  EXPECT_EQ(judged(record, 149).state, JobState::running);
  record += line_of_run(1, 140, RunResult::failed);
  EXPECT_EQ(judged(record, 149).state, JobState::failed);
  EXPECT_EQ(judged(record, 150).state, JobState::late);
  record += line_of_run(2, 200, RunResult::succeeded);
  EXPECT_EQ(judged(record, 249).state, JobState::ok);
  EXPECT_EQ(judged(record, 250).state, JobState::late);
}

TEST(JobRecord, ShorteningChangesNothingThatIsShown) {
  std::mt19937 chance(1);
  std::string whole;
  StoredJobs kept;
  std::vector<int> open;
  for (int step = 1; step < 400; ++step) {
    std::string line;
    if (open.size() < 1 + chance() % 4) {
      open.push_back(step);
      line = line_of_run(step, step, RunResult::none,
                         chance() % 50 == 0 ? std::optional(Milliseconds(chance() % 3 * 40)) : std::nullopt);
    } else {
      std::ranges::shuffle(open, chance);
      line = line_of_run(open.back(), step, chance() % 30 == 0 ? RunResult::succeeded : RunResult::failed);
      open.pop_back();
    }
    whole += line;
    kept.records["n"] += line;
    kept = tidied(kept);
    ASSERT_LE(kept.records["n"].size(), k_long_record);
    ASSERT_EQ(jobs_json({judged(kept.records["n"], step)}), jobs_json({judged(whole, step)})) << step;
  }
}

TEST(JobRecord, TheNextRunMendsAnyDamage) {
  std::mt19937 chance(1);
  for (int round = 0; round < 500; ++round) {
    std::string record = line_of_run(1, 1, RunResult::none) + line_of_run(1, 2, RunResult::failed);
    for (int i = 0; i < 3; ++i) record[chance() % record.size()] = static_cast<char>(chance());
    record.resize(chance() % record.size());
    EXPECT_EQ(jobs_table({judged(record)}, false).find('\033'), std::string::npos);
    const JobRecord mended = parse_job(record + line_of_run(20, 90, RunResult::succeeded));
    EXPECT_FALSE(mended.is_damaged);
    EXPECT_EQ(mended.last_success_ms, 90);
  }
}

TEST(JobRecord, NamesThatWereUsedOnceGoFirstAndAllGoWithAge) {
  StoredJobs jobs;
  jobs.records["twice"] = line_of_run(1, 1, RunResult::failed) + line_of_run(2, 2, RunResult::failed);
  jobs.records["expected"] = line_of_run(1, 1, RunResult::none, Milliseconds(5));
  for (int i = 10; i < 1100; ++i) jobs.records[std::to_string(i)] = line_of_run(i, i, RunResult::succeeded);
  jobs = tidied(jobs);
  EXPECT_EQ(jobs.records.size(), k_most_jobs);
  for (const char* name : {"twice", "expected", "1099"}) EXPECT_TRUE(jobs.records.contains(name)) << name;
  jobs.now_ms = k_job_life.count() + 1099;
  EXPECT_EQ(tidied(jobs).records.size(), 1U);
}

TEST(JobRecord, CopiesCompleteEachOther) {
  const std::string first = line_of_run(1, 20, RunResult::failed);
  const std::string second = line_of_run(2, 30, RunResult::succeeded);
  const JobStatus job =
      judged(merge_job_copies({line_of_run(1, 25, RunResult::none) + second, first, first}));
  EXPECT_EQ(job.state, JobState::ok);
  EXPECT_EQ(job.runs.size(), 2U);
}

TEST(JobRecord, TheEndOfARunDoesNotDependOnTheOrderOfTheServers) {
  const auto end = [](const std::string& event, const std::string& result, const std::string& reason) {
    return "\n20\t" + event + "\t5\t" + result + "\t1\t" + reason + "\t\tann\tdb1\tklock:n";
  };
  const std::string lost = end("lost", "failed", "");
  const std::string forced = end("forced", "failed", "");
  const std::string killed = end("released", "failed", "signal TERM");
  const std::string not_started = end("released", "", "");
  const std::pair<std::vector<std::string>, std::string> cases[] = {
      {{lost + forced, lost + forced, lost}, "forced"},
      {{lost + forced, forced + lost}, "forced"},
      {{forced, forced, killed}, "forced"},
      {{killed, killed, lost}, "signal TERM"},
      {{not_started + end("released", "failed", "exit 126"), not_started}, "exit 126"},
      {{lost + end("released", "succeeded", ""), lost}, "exit 0"}};
  for (auto [copies, result] : cases) {
    std::ranges::sort(copies);
    do {
      const JobStatus job = judged(merge_job_copies(copies));
      ASSERT_EQ(job.runs.size(), 1U) << result;
      EXPECT_EQ(job.runs.front().result, result);
    } while (std::ranges::next_permutation(copies).found);
  }
}

TEST(JobRecord, ARowWithAnOrdinaryNameFitsATerminal) {
  std::string record;
  for (int run = 0; run < 12; ++run) record += line_of_run(run, 1000 + run, RunResult::succeeded);
  JobStatus job = judged(record, 2000);
  job.name = "/run/lock/legacy";
  job.state = JobState::running;
  job.runs.front().held = Milliseconds(842000);
  std::istringstream table(jobs_table({job}, false));
  EXPECT_TRUE(table.str().ends_with(" ++++++++++\n"));
  for (std::string line; std::getline(table, line);) EXPECT_LE(line.size(), 80U) << line;
}

}  // namespace
}  // namespace klock
