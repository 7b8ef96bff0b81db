// SPDX-License-Identifier: MIT
#include "app/holds/hold_ending.hpp"

#include <gtest/gtest.h>

#include <sys/wait.h>

#include <map>
#include <sstream>

namespace klock {
namespace {

using EndingStep = HoldEnding::Step;

constexpr Instant k_work_end{std::chrono::hours(1)};

EndPlan plan_named(const std::string& work) {
  Settings settings;
  settings.sync.value = work == "flushed";
  CommandOutcome outcome;
  outcome.wait_status = W_EXITCODE(work == "failed" ? 1 : 0, 0);
  if (work == "signalled") outcome.passed_on = SIGTERM;
  if (work == "survived") {
    outcome.stopped = StopCause::forced;
    outcome.stop_request.emplace();
    outcome.survivor = "a process goes on";
  }
  EndPlan plan = work == "unused"       ? EndPlan{}
                 : work == "mark alone" ? plan_mark(EndPlan::Mark::earned)
                                        : plan_end(outcome, work != "plain" && work != "lost", settings);
  if (work == "lost") plan.hold = EndPlan::Hold::lost;
  if (work == "old mark") plan = {.end = {}, .mark = EndPlan::Mark::optional};
  return plan;
}

// Drives an ending with a lease of 30 s. Each request takes the next of the answers, and the last one stays.
class ScriptedEnding {
 public:
  ScriptedEnding(const std::string& work, const std::string& answers)
      : ending_(plan_named(work), {std::chrono::seconds(2), std::chrono::minutes(10)},
                k_work_end + std::chrono::seconds(30), now_) {
    std::istringstream words(answers);
    for (std::string word; words >> word;) answers_.push_back(word);
  }

  // The steps without repetitions, the outcome, and the second of the end.
  std::string story() {
    for (auto next = ending_.next(now_); next.step != EndingStep::finish; next = ending_.next(now_))
      if (next.step == EndingStep::wait)
        now_ = next.until;
      else if (!happens(answers_.front()))
        perform(next.step, next.until);
    const HoldOutcome& outcome = ending_.outcome();
    const std::array releases{"done", "not ours", "lost", "lease over", "unconfirmed"};
    const std::array marks{"", ", marked", ", mark added", ", mark missing"};
    return steps_ + ": " + releases.at(static_cast<std::size_t>(outcome.release)) +
           marks.at(static_cast<std::size_t>(outcome.mark)) + (outcome.was_lost ? ", was lost" : "") +
           " at " + std::to_string((now_ - k_work_end) / std::chrono::seconds(1));
  }

 private:
  // Some words are no answers, but events between two steps.
  bool happens(const std::string& word) {
    const std::map<std::string, std::function<void()>> events{
        {"SIGNAL", [&] { ending_.on_signal(now_); }},
        {"HURRY", [&] { ending_.hurry(std::chrono::seconds(1), now_); }},
        {"SETTLED", [&] { ending_.on_settled(); }},
        {"REMOVED", [&] { ending_.on_lost({"removed"}); }},
        {"EXPIRED", [&] { ending_.on_lost({.why = "expired", .expired = true}); }},
        {"OTHER_LOST", [&] { ending_.on_other_lock_lost(); }},
        {"MINUTE", [&] { now_ += std::chrono::minutes(1); }}};
    if (!events.contains(word)) return false;
    events.at(word)();
    answers_.erase(answers_.begin());
    return true;
  }

  void note(const std::string& step) {
    if (std::exchange(last_step_, step) != step) steps_ += (steps_.empty() ? "" : " ") + step;
  }

  void perform(EndingStep step, Instant until) {
    const std::string answer = answers_.front();
    if (answers_.size() > 1) answers_.erase(answers_.begin());
    const HoldEnd end = ending_.end();
    const std::array names{"log", "flush", "release", "verify", "add"};
    note(step != EndingStep::release   ? names.at(static_cast<std::size_t>(step))
         : end.kind == EventKind::lost ? "release-lost"
         : end.write_mark              ? "release+mark"
                                       : "release");
    if (step == EndingStep::log_survivors) return ending_.on_survivors_logged(now_);
    if (step == EndingStep::flush)
      return ending_.on_flushed(answer == "ok" ? Status() : failure(ErrorKind::unmarked, answer), now_);
    if (step == EndingStep::verify) return ending_.on_verified(answer == "overlap", answer == "marked", now_);
    if (answer == "silence") now_ = std::min(until, now_ + std::chrono::seconds(3));
    if (answer == "silence") return ending_.on_error({ErrorKind::unreachable, answer}, true, now_);
    if (answer == "denied" || answer == "password")
      return ending_.on_error({ErrorKind::refused, answer}, answer == "denied", now_);
    if (step == EndingStep::add_mark) return ending_.on_mark_added();
    ReleaseResult released{.status = answer == "gone" ? Released::gone : Released::done,
                           .is_assumed = answer == "assumed"};
    if (answer == "full") released.mark = failure(ErrorKind::no_room, answer);
    ending_.on_released(released, now_);
  }

  Instant now_ = k_work_end;
  HoldEnding ending_;
  std::vector<std::string> answers_;
  std::string steps_, last_step_;
};

TEST(HoldEnding, EachSceneLeadsThroughItsStepsToItsOutcome) {
  const std::vector<std::array<std::string, 3>> scenes{
      {"plain", "ok", "release: done at 0"},
      {"failed", "ok", "release: done at 0"},
      {"signalled", "ok", "release: done at 0"},
      {"survived", "ok", "log release: done at 0"},
      {"once", "ok", "release+mark: done, marked at 0"},
      {"flushed", "ok", "flush release+mark: done, marked at 0"},
      {"flushed", "error ok", "flush release: done at 0"},
      {"once", "full ok", "release+mark add: done, mark added at 0"},
      {"mark alone", "ok", "add: done, mark added at 0"},
      // A loss counts unless it is known to have come after the work.
      {"lost", "silence", "release-lost: lost at 0"},
      {"once", "gone", "release+mark: not ours, was lost at 0"},
      {"unused", "gone", "release: not ours at 0"},
      {"flushed", "SETTLED ok gone ok", "flush release+mark add: not ours, mark added at 0"},
      {"flushed", "REMOVED ok", "flush release-lost: lost, was lost at 0"},
      {"flushed", "SETTLED REMOVED ok", "flush release-lost add: lost, mark added at 0"},
      {"flushed", "EXPIRED ok", "flush release-lost add: lost, mark added at 0"},
      {"once", "MINUTE ok", "release-lost add: lease over, mark added at 60"},
      {"once", "OTHER_LOST ok", "release: done at 0"},
      // A lost reply.
      {"once", "silence ok", "release+mark: done, marked at 3"},
      {"once", "silence gone marked", "release+mark verify: done, marked at 3"},
      {"once", "assumed marked", "release+mark verify: done, marked at 0"},
      {"once", "silence gone nothing ok", "release+mark verify add: done, mark added at 3"},
      {"once", "silence gone overlap", "release+mark verify: not ours, was lost at 3"},
      {"plain", "silence gone overlap", "release verify: not ours, was lost at 3"},
      {"unused", "silence gone", "release: not ours at 3"},
      // An outage, and a refusal.
      {"plain", "silence", "release: unconfirmed at 30"},
      {"old mark", "silence", "release+mark: unconfirmed at 30"},
      {"once", "silence", "release+mark add: unconfirmed, mark missing at 600"},
      {"once", "silence MINUTE ok", "release+mark add: unconfirmed, mark added at 63"},
      {"once", "denied", "release+mark add: unconfirmed, mark missing at 0"},
      {"once", "password password ok", "release+mark: done, marked at 0"},
      {"once", "password MINUTE password ok", "release+mark add: unconfirmed, mark added at 60"},
      // Signals.
      {"plain", "SIGNAL ok", "release: done at 0"},
      {"plain", "SIGNAL silence", "release: unconfirmed at 2"},
      {"plain", "silence SIGNAL silence", "release: unconfirmed at 3"},
      {"once", "silence SIGNAL silence", "release+mark: unconfirmed, mark missing at 30"},
      {"once", "silence SIGNAL silence silence SIGNAL silence",
       "release+mark: unconfirmed, mark missing at 9"},
      {"flushed", "SIGNAL SIGNAL MINUTE ok", "flush release-lost add: lease over, mark added at 60"},
      {"plain", "HURRY silence", "release: unconfirmed at 1"},
      {"once", "HURRY silence silence ok", "release+mark: done, marked at 6"},
  };
  for (const auto& [work, answers, story] : scenes)
    EXPECT_EQ(ScriptedEnding(work, answers).story(), story) << work << ": " << answers;
}

TEST(HoldEnding, OnlyWorkThatGetsItsMarkCountsAsASuccessWithOnce) {
  EXPECT_TRUE(plan_named("once").end.succeeded);
  EXPECT_TRUE(plan_named("plain").end.succeeded);
  EXPECT_FALSE(plan_named("signalled").end.succeeded);
  EndPlan quiet = plan_named("flushed");
  quiet.end.is_quiet = true;
  HoldEnding ending(quiet, {}, k_never, k_work_end);
  ending.on_flushed(failure(ErrorKind::unmarked, "the disk has failed"), k_work_end);
  EXPECT_FALSE(ending.end().succeeded || ending.end().is_quiet);
  EXPECT_EQ(ending.end().reason, "the disk has failed");
}

}  // namespace
}  // namespace klock
