// SPDX-License-Identifier: MIT
#include "jobs/job_record.hpp"

#include "jobs/job_status.hpp"
#include "output/jobs/jobs.hpp"
#include "util/text/join.hpp"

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

TEST(JobRecord, TheLinesThatOlderVersionsLackAreRead) {
  const JobRecord record = parse_job(
      "\n10\twaiting\t\t\ta.expect\t\t500\tann\tdb1\tklock:n\t"
      "\n20\treleased\t1\t\tb\tthe check of --unless says that the work\t\tann\tdb1\tklock:n\t"
      "\n30\treleased\t1\tfailed\tc\texit 3\t\tann\tdb1\tklock:n\t"
      "\n31\twaiting\t\t\tc.output\tdisk%0Afull\t\tann\tdb1\tklock:n\t"
      "\n40\treleased\t1\tsucceeded\td\texit 0\t\tann\tdb1\tklock:n\tR"
      "\n50\twaiting\t\t\te\t\t\tann\tdb1\tklock:other\tNL\touter"
      "\n60\tpaused\t100\t\tf\t\t\t\t\tklock:n\t");
  EXPECT_EQ(record.first_start_ms, 10);
  EXPECT_EQ(record.expect, Milliseconds(500));
  EXPECT_EQ(record.last_success_ms, 20);
  EXPECT_EQ(record.ended.at(0).output, "disk\nfull");
  EXPECT_EQ(record.open.at(0).hold, "outer");
  EXPECT_TRUE(record.open.at(0).ends_late);
  EXPECT_EQ(record.key, "");
  EXPECT_EQ(record.paused_until_ms, 160);
}

TEST(JobRecord, EachReleasedEncodingOfALineHasItsKindAndResult) {
  using Kind = JobLine::Kind;
  const std::string unless = "the check of --unless says that the work";
  const struct {
    std::string event, result, id, reason, hold;
    Kind kind;
    RunResult counted = RunResult::none;
  } cases[] = {{"acquired", "", "a", "", "", Kind::start},
               {"waiting", "", "a", "", "outer", Kind::start},
               {"waiting", "", "a.expect", "", "", Kind::expectation},
               {"waiting", "", "a.output", unless, "", Kind::output},
               {"paused", "", "a", "", "", Kind::pause},
               {"released", "", "a", unless, "", Kind::skip},
               {"released", "", "a", "", "", Kind::end},
               {"forced", "", "a", unless, "", Kind::end},
               {"released", "succeeded", "a", "exit 0", "", Kind::end, RunResult::succeeded},
               {"released", "failed", "a", unless, "", Kind::end, RunResult::failed},
               {"lost", "succeeded", "a", "exit 0", "", Kind::end, RunResult::failed}};
  for (const auto& [event, result, id, reason, hold, kind, counted] : cases) {
    const std::string text =
        join({"1", event, "", result, id, reason, "", "ann", "db1", "klock:n", "", hold}, "\t");
    const auto line = parse_job_line(text);
    ASSERT_TRUE(line) << text;
    EXPECT_EQ(line->kind, kind) << text;
    EXPECT_EQ(line->result, counted) << text;
    EXPECT_EQ(line->output_of, kind == Kind::output ? "a" : "") << text;
  }
}

TEST(JobRecord, AFailureAfterTheClockWasSetBackIsTheLastResult) {
  const JobStatus job =
      judged(line_of_run(1, 3'600'000, RunResult::succeeded) + line_of_run(2, 5, RunResult::failed), 10);
  EXPECT_EQ(job.state, JobState::failed);
  EXPECT_FALSE(job.runs.front().succeeded);
}

TEST(JobRecord, ALaterEndOfARunNeitherErasesNorMovesItsResult) {
  const std::string no_result = "\n20\treleased\t5\t\t1\t\t\tann\tdb1\tklock:n";
  const std::string failure = line_of_run(1, 40, RunResult::failed);
  EXPECT_EQ(judged(failure + no_result).state, JobState::failed);
  EXPECT_EQ(judged(no_result + line_of_run(2, 30, RunResult::succeeded) + failure).state, JobState::ok);
}

TEST(JobRecord, OutputIsCutBetweenCharacters) {
  std::string euros;
  for (int i = 0; i < 500; ++i) euros += "\u20ac";
  EXPECT_EQ(end_of_output(euros + "\r\n\n"), euros.substr(0, 999));
  EXPECT_EQ(end_of_output(" \n"), "");
}

TEST(JobRecord, FailuresAndPausesOutlastNewerSuccesses) {
  StoredJobs jobs{.now_ms = 2000};
  jobs.records["failed"] = line_of_run(1, 1, RunResult::failed);
  jobs.records["paused"] = "\n1\tpaused\t5000\t\t1\t\t\t\t\tklock:n";
  jobs.records["by 0.3.0"] = "\n1\tpaused\t\t\t1\tfor 1h\t\tann\tdb1\tklock:n";
  jobs.records["resumed"] = jobs.records["paused"] + "\n2\tpaused\t0\t\t2\t\t\t\t\tklock:n";
  for (int i = 10; i < 1100; ++i) jobs.records[std::to_string(i)] = line_of_run(i, i, RunResult::succeeded);
  jobs = tidied(jobs);
  for (const char* name : {"failed", "paused", "by 0.3.0"}) EXPECT_TRUE(jobs.records.contains(name)) << name;
  EXPECT_FALSE(jobs.records.contains("resumed"));
}

TEST(JobRecord, ANarrowTableLosesRecentThenTookThenPartOfTheHost) {
  JobStatus job = judged(line_of_run(1, 1000, RunResult::succeeded), 2000);
  job.name = "a-long-name";
  job.runs.front().host = "web-production-01";
  std::vector<std::string> losses;
  for (std::size_t width = 100; width >= 54; --width) {
    std::istringstream table(jobs_table({job}, false, width));
    for (std::string line; std::getline(table, line);) EXPECT_LE(line.size(), width) << line;
    for (const char* word : {"a-long-name", "web-production-01", "TOOK", "RECENT"})
      if (table.str().find(word) == std::string::npos && std::ranges::count(losses, word) == 0)
        losses.emplace_back(word);
  }
  EXPECT_EQ(losses, (std::vector<std::string>{"RECENT", "TOOK", "web-production-01"}));
  EXPECT_NE(jobs_table({job}, false, 1).find(job.name), std::string::npos);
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
