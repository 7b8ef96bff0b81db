// SPDX-License-Identifier: MIT
#include "jobs/batch_report.hpp"

#include "jobs/job_status.hpp"

#include <gtest/gtest.h>

#include <random>

namespace klock {
namespace {

LockName batch_n() {
  return {"n", "klock:n"};
}

// Each letter of `failed` is an item that has failed, a millisecond after the one before.
BatchReport report_with(std::size_t items, std::size_t done, std::string_view failed = {},
                        std::int64_t time_ms = 5000) {
  BatchReport report{.id = "0123456789ab",
                     .user = "ann",
                     .host = "db1",
                     .key = "done",
                     .start_ms = 1000,
                     .time_ms = time_ms,
                     .items = items,
                     .done = done,
                     .failed_here = failed.size(),
                     .failed = failed.size()};
  for (const char item : failed)
    report.failures.push_back({{item}, "exit 3", std::string("n:") + item, "done", "db1", time_ms++});
  return report;
}

TEST(BatchReport, TheFirstFormatIsReadAndSurvivesARewrite) {
  const std::string text =
      R"({"report":1,"id":"0123456789ab","user":"ann","host":"db1","round":"done@","start_ms":1100,)"
      R"("time_ms":5100,"items":9,"done":4,"done_here":2,"failed_here":3,"failed":2,"listed":1,)"
      R"("only_left":false,"end_ms":7100,"until_ms":65100})"
      "\n"
      R"({"item":"a %FF","cause":"exit 3","lock":"a%20%FF","version":"1@2.000000003","time_ms":4100})"
      "\n";
  const BatchReport report{"0123456789ab",
                           "ann",
                           "db1",
                           "done@",
                           1100,
                           5100,
                           9,
                           4,
                           2,
                           3,
                           2,
                           false,
                           Estimate{7100, 65'100},
                           {{"a \xff", "exit 3", "n:a%20%FF", "done@1@2.000000003", "db1", 4100}}};
  EXPECT_EQ(parse_report(text, batch_n()), report);
  EXPECT_EQ(parse_report(report_text(report, batch_n(), 0), batch_n()), report);
  EXPECT_EQ(parse_report(report_text(report, batch_n(), -100), batch_n()).value().failures.at(0).time_ms,
            4000);
}

TEST(BatchReport, TheOutputOfAFailureIsStoredWithAnyBytes) {
  BatchReport report = report_with(9, 4, "ab");
  report.failures.front().output = "50% \xff\x1b[2J";
  const std::string text = report_text(report, batch_n(), 0);
  EXPECT_NE(text.find(R"(,"output":"50%25 %FF%1B[2J"})"), text.npos) << text;
  EXPECT_EQ(parse_report(text, batch_n()), report);
}

TEST(BatchReport, TheLongestTextsAreCutButLocksAndKeysStayWhole) {
  std::string key;
  for (int i = 0; i < 300; ++i) key += "\xc3\xa4";
  BatchReport report = report_with(1000, 0, std::string(k_most_failures, 'a'));
  report.key = key;
  report.user = report.host = std::string(5000, '\x01');
  for (ItemFailure& failure : report.failures)
    failure = {std::string(4096, '\xff'),
               std::string(300, '"'),
               "n:" + std::string(198, 'l'),
               key,
               report.host,
               std::int64_t{1} << 46,
               std::string(k_longest_output, '\xfe')};
  const std::string text = report_text(report, batch_n(), 0);
  EXPECT_LE(text.size(), k_largest_report);
  EXPECT_TRUE(std::ranges::all_of(text, [](char c) { return c == '\n' || (c >= ' ' && c <= '~'); }));
  const ItemFailure read = parse_report(text, batch_n()).value().failures.at(k_most_failures - 1);
  EXPECT_EQ(read.lock, report.failures.back().lock);
  EXPECT_EQ(read.key, report.failures.back().key);
  EXPECT_TRUE(read.item.starts_with("\xff\xff") && read.item.ends_with("..."));
}

TEST(BatchReport, ACutReportOrOneThatDoesNotAddUpIsNone) {
  const std::string text = report_text(report_with(9, 4, "ab"), batch_n(), 0);
  for (std::size_t size = 0; size < text.size(); ++size)
    EXPECT_EQ(parse_report(text.substr(0, size), batch_n()), std::nullopt) << size;
  EXPECT_EQ(parse_report(report_text(report_with(5, 4, "ab"), batch_n(), 0), batch_n()), std::nullopt);
  EXPECT_EQ(parse_report("{\"report\":2" + text.substr(text.find(',')), batch_n()), std::nullopt);
}

TEST(BatchReport, AGarbledReportIsNoneOrAddsUp) {
  const std::string text = report_text(report_with(9, 4, "ab"), batch_n(), 0);
  std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the cases must repeat.
  int readable = 0;
  for (int key = 0; key < 5000; ++key) {
    std::string garbled = text;
    garbled[random() % text.size()] = "09-\"\n{e\xff"[random() % 8];
    const auto report = parse_report(garbled, batch_n());
    if (!report) continue;
    ++readable;
    EXPECT_LE(report->done + report->failed, report->items);
    EXPECT_LE(report->dropped(), report->failed);
  }
  EXPECT_GT(readable, 0);
}

JobStatus job_since(std::optional<std::int64_t> last_success_ms = {}) {
  return {.name = "n", .first_start_ms = 1000, .last_success_ms = last_success_ms, .lock = batch_n()};
}

JobStatus job_failed_in(const BatchReport& report) {
  JobStatus job = job_since();
  job.has_failed = true;
  job.runs.push_back({.id = report.id, .hold = report.id, .key = {}, .user = {}, .host = {}});
  return job;
}

// The items in `marked` have been done since.
std::optional<BatchStatus> combined(BatchReports reports, const JobStatus& job = job_since(),
                                    std::string_view marked = {}) {
  reports.is_under_way |= !reports.running.empty();
  drop_outdated(reports, job, true);
  std::vector<ItemFailure> failures = distinct_failures(reports);
  std::erase_if(failures, [&](const ItemFailure& one) { return marked.find(one.item) != marked.npos; });
  drop_outdated(reports, job, !failures.empty());
  return batch_status(reports, failures, job);
}

std::string counts_in_words(const BatchReports& reports) {
  const auto counts = combined(reports).value().counts;
  return counts ? std::to_string(counts->done) + '/' + std::to_string(counts->items) : "none";
}

TEST(BatchStatus, TheHighestCountStandsForAListAndTheListWithMostWorkAheadForTheBatch) {
  EXPECT_EQ(counts_in_words({{report_with(100, 10), report_with(100, 90)}}), "90/100");
  EXPECT_EQ(counts_in_words({{report_with(100, 10), report_with(100, 90), report_with(20, 5)}}), "5/20");
  BatchReport other_key = report_with(100, 10);
  other_key.key = "tuesday";
  EXPECT_EQ(counts_in_words({{report_with(100, 90), other_key}}), "10/100");
}

TEST(BatchStatus, TheNewestLastReportGivesTheCountsOnlyIfNoInvocationIsUnderWay) {
  const std::vector last{report_with(9, 1, "a", 5000), report_with(9, 2, "", 6000)};
  EXPECT_EQ(counts_in_words({.last = last}), "2/9");
  EXPECT_EQ(counts_in_words({.last = last, .is_under_way = true}), "none");
  EXPECT_EQ(counts_in_words({{report_with(9, 8)}, last}), "8/9");
}

TEST(BatchStatus, TheReaderJudgesTheTimeToGoByTheStoresClock) {
  BatchReport report = report_with(9, 1);
  report.estimate = {100'000, 65'000};
  const auto remaining_at = [&](std::int64_t now_ms) {
    return combined({.running = {report_with(9, 1), report}, .now_ms = now_ms})
        .value()
        .counts.value()
        .remaining;
  };
  EXPECT_EQ(remaining_at(10'000), std::chrono::seconds(90));
  EXPECT_EQ(remaining_at(65'000), std::nullopt);
}

TEST(BatchStatus, FailuresAreDistinctUnmarkedAndNewestFirstAndTheMostDroppedAreAdded) {
  BatchReports reports{{report_with(99, 0, "abc", 7000), report_with(99, 0, "da", 8000)},
                       {report_with(99, 0, "be", 5000)}};
  reports.running[0].failed += 7;
  reports.last[0].failed += 5;
  reports.last[0].failures[0].key = "monday";
  const BatchStatus batch = combined(reports, job_since(), "c").value();
  std::string items;
  for (const ItemFailure& failure : batch.failures) items += failure.item;
  EXPECT_EQ(items, "adbe");
  EXPECT_EQ(batch.failed, 4U + 7);
}

TEST(BatchStatus, AtMostAHundredFailuresAreListed) {
  std::string items;
  for (char item = 1; item < 121; ++item) items += item;
  const BatchStatus batch =
      combined({{report_with(999, 0, items.substr(0, 60)), report_with(999, 0, items.substr(60))}}).value();
  EXPECT_EQ(batch.failures.size(), k_most_failures);
  EXPECT_EQ(batch.failed, 120U);
}

TEST(BatchStatus, ALastReportCountsUntilTheNextSuccessAndOnlyBesideItsRecord) {
  const BatchReport report = report_with(9, 1, "a", 5000);
  EXPECT_TRUE(combined({.last = {report}}, job_since(4999)));
  EXPECT_FALSE(combined({.last = {report}}, job_since(5001)));
  EXPECT_FALSE(combined({.last = {report}}, JobStatus{}));
  JobStatus job = job_since();
  job.first_start_ms = 5001;
  EXPECT_FALSE(combined({.last = {report}}, job));
  job = job_failed_in(report);
  job.last_success_ms = 5001;
  EXPECT_TRUE(combined({.last = {report}}, job)) << "the call has released after that success";
}

// The report after `call`, which finds no failure to be over.
BatchReport kept_after(const std::optional<BatchReport>& kept, const BatchReport& call) {
  std::vector<ItemFailure> failures = kept.value_or(BatchReport()).failures;
  failures.insert(failures.end(), call.failures.begin(), call.failures.end());
  return parse_report(report_text(kept_report(kept, call, failures), batch_n(), 0), batch_n()).value();
}

TEST(BatchStatus, KeptFailuresOfSeveralHostsAndKeysOutlastASuccessUntilTheyHaveMarks) {
  BatchReport tuesday = report_with(2, 0, "bc", 6000);
  tuesday.key = tuesday.failures[0].key = tuesday.failures[1].key = "tuesday";
  tuesday.host = tuesday.failures[0].host = tuesday.failures[1].host = "db2";
  const BatchReport monday = report_with(9, 7, "ab");
  const BatchReport kept = kept_after(kept_after(kept_after({}, monday), tuesday), report_with(0, 0));
  EXPECT_EQ(kept.failures, (std::vector{monday.failures[0], tuesday.failures[0], tuesday.failures[1]}));
  EXPECT_EQ(combined({.last = {kept}}, job_since(9000), "b").value().failed, 2U);
  EXPECT_FALSE(combined({.last = {kept}}, job_since(9000), "abc"));
}

TEST(BatchStatus, UnlistedFailuresEndOnlyWithASuccessOfAsManyItemsThatLeavesNoFailure) {
  BatchReport call = report_with(500, 0, "a");
  call.failed = call.failed_here = 150;
  const BatchReport kept = kept_after(kept_after({}, call), report_with(9, 0, "b"));
  EXPECT_EQ(kept.dropped(), 149U);
  EXPECT_EQ(kept_after(kept, report_with(500, 500)).dropped(), 149U);
  EXPECT_EQ(kept_report(kept, report_with(149, 149), {}).dropped(), 149U);
  EXPECT_EQ(kept_report(kept, report_with(150, 149), {}).dropped(), 1U);
  EXPECT_FALSE(kept_report(kept, report_with(150, 150), {}).is_kept);
}

TEST(BatchReport, KeptFailuresWithTheLongestKeysAreCountedIfTheyDoNotFit) {
  BatchReport report = report_with(999, 0, std::string(k_most_failures, 'a'));
  report.is_kept = true;
  for (ItemFailure& failure : report.failures)
    for (int i = 0; i < 290; ++i) failure.key += "\xc3\xa4";
  const BatchReport stored = parse_report(report_text(report, batch_n(), 0), batch_n()).value();
  EXPECT_GT(stored.unlisted, 0U);
  EXPECT_EQ(stored.failures.size() + stored.unlisted, k_most_failures);
}

TEST(BatchStatus, OnlyTheFailedRunsOwnWholeReportShowsThatItsItemsAreDone) {
  const auto is_mended = [](const BatchReport& report, const JobStatus& job) {
    return combined({.last = {report}}, job, "a").value().is_mended;
  };
  BatchReport report = report_with(9, 1, "a");
  EXPECT_TRUE(is_mended(report, job_failed_in(report)));
  EXPECT_FALSE(is_mended(report_with(9, 1), job_failed_in(report))) << "no item has failed";
  EXPECT_FALSE(is_mended(report, job_failed_in(BatchReport{})));
  ++report.failed;
  EXPECT_FALSE(is_mended(report, job_failed_in(report)));
}

TEST(BatchStatus, AnInvocationThatHasOnlyLeftItemsIsShownUnlessALaterRunHasAResult) {
  BatchReport report = report_with(40, 1);
  report.only_left = true;
  EXPECT_EQ(combined({.last = {report}}).value().left_invocation.value().result, "39 left");
  JobStatus job = job_failed_in(BatchReport{});
  job.runs.front().start_ms = report.time_ms + 1;
  EXPECT_FALSE(combined({.last = {report}}, job).value().left_invocation);
}

TEST(BatchStatus, AnInvocationWithALastReportIsNoLongerUnderWayThoughItHoldsTheName) {
  Holder holder;
  holder.id = "0123456789ab";
  holder.shares = true;
  std::vector<StoredReport> stored(report_names(batch_n(), {holder}).size());
  ASSERT_EQ(stored.size(), 3U);
  EXPECT_TRUE(parse_reports(batch_n(), {holder}, stored).is_under_way);
  stored[0].text = report_text(report_with(9, 1, "a"), batch_n(), 0);
  EXPECT_FALSE(parse_reports(batch_n(), {holder}, stored).is_under_way);
  holder.id = "../elsewhere";
  EXPECT_EQ(report_names(batch_n(), {holder}).size(), 2U);
}

}  // namespace
}  // namespace klock
