// SPDX-License-Identifier: MIT
#include "app/script/step_rules.hpp"

#include <gtest/gtest.h>

#include <sys/wait.h>

#include <sstream>

namespace klock {
namespace {

constexpr pid_t k_shell = 10;

std::uint64_t bit_of(int signal) {
  return std::uint64_t{1} << (signal - 1);
}

// Each word changes the last process. The first process is the shell, and a single letter adds a child of the
// shell.
void describe(ScriptSnapshot& snapshot, const std::string& word) {
  Steps& steps = snapshot.steps;
  if (word.size() == 1 && std::isalpha(word[0]) != 0) {
    steps.push_back({{.pid = word[0],
                      .parent = k_shell,
                      .group = k_shell,
                      .session = k_shell,
                      .name = word,
                      .state = 'S'}});
    return;
  }
  Step& one = steps.empty() ? snapshot.shell : steps.back();
  const auto previous = [&]() -> Step& { return steps.at(steps.size() - 2); };
  const std::map<std::string, std::function<void()>> meanings{
      {"waits", [&] { one.wait = Wait::child; }},
      {"runs", [&] { one.state = 'R'; }},
      {"trap", [&] { one.caught |= bit_of(SIGTERM); }},
      {"trap-hup", [&] { one.caught |= bit_of(SIGHUP); }},
      {"trap-int", [&] { one.caught |= bit_of(SIGINT); }},
      {"&", [&] { one.ignored |= bit_of(SIGINT) | bit_of(SIGQUIT); }},
      {"nohup", [&] { one.ignored |= bit_of(SIGHUP); }},
      {"setsid", [&] { one.session = one.group = one.pid; }},
      {"earlier", [&] { one.is_earlier = true; }},
      {"release", [&] { one.is_release = true; }},
      {"su", [&] { one.name = "su"; }},
      {"piped", [&] { one.input = previous().output = static_cast<ino_t>(one.pid); }},
      {"below", [&] { std::tie(one.parent, one.session) = std::pair(previous().pid, previous().session); }},
      {"orphan", [&] { std::tie(one.parent, one.is_orphan) = std::pair(1, true); }},
      {"stream", [&] { std::tie(one.reading, one.output) = std::pair(Reading::stream, 1U); }},
      {"piping", [&] { one.output = 1; }},
      {"captured", [&] { std::tie(one.reading, one.output) = std::pair(Reading::whole, 1U); }}};
  meanings.at(word)();
}

ScriptSnapshot snapshot_of(const std::string& words, Instant taken) {
  ScriptSnapshot snapshot{
      .taken = taken,
      .shell = {{.pid = k_shell, .group = k_shell, .session = k_shell, .name = "sh", .state = 'S'}},
      .is_script = true,
      .steps = {}};
  std::istringstream text(words);
  for (std::string word; text >> word;) describe(snapshot, word);
  return snapshot;
}

std::string text_of(const Verdict& verdict) {
  std::string text;
  for (const auto& [label, steps] :
       {std::pair("stop ", verdict.stop), {"keep ", verdict.keep_lock}, {"undecided ", verdict.undecided}}) {
    if (!steps.empty()) text += std::string(text.empty() ? "" : ", ") + label;
    for (const Step& step : steps) text += static_cast<char>(step.pid);
  }
  return text;
}

struct StepCase {
  const char* what;
  std::vector<std::string> looks;  // a second apart
  ScriptEnd end;
  const char* left;  // the snapshot at that end
  const char* verdict;
};

void check_cases(const std::vector<StepCase>& cases) {
  for (const StepCase& one : cases) {
    Instant now{};
    StepNotes notes{snapshot_of("", now)};
    for (const std::string& look : one.looks)
      notes = take_notes(notes, snapshot_of(look, now += std::chrono::seconds(1)));
    EXPECT_EQ(text_of(decide(notes, snapshot_of(one.left, now), one.end)), one.verdict) << one.what;
  }
}

constexpr ScriptEnd k_succeeds{.status = 0};
constexpr ScriptEnd k_fails{.status = W_EXITCODE(1, 0)};
constexpr ScriptEnd k_passes_on{.status = W_EXITCODE(137, 0)};
constexpr ScriptEnd k_is_killed{.status = SIGKILL};
constexpr ScriptEnd k_hangs_up{.status = SIGHUP};
constexpr ScriptEnd k_ends_somehow{};
constexpr ScriptEnd k_releases{.is_release = true};

TEST(StepRules, AShellThatEndsDuringItsWaitWasInterrupted) {
  check_cases({
      {"a step in the foreground", {"waits p"}, k_ends_somehow, "p", "stop p"},
      {"p & wait", {"trap waits p &"}, k_fails, "p &", "stop p"},
      {"a trap that exits with 0", {"trap waits p &"}, k_succeeds, "p &", "stop p"},
      {"a trap for HUP", {"trap-hup waits p &"}, k_succeeds, "p &", "stop p"},
      {"a success without such a trap", {"trap-int waits p &"}, k_succeeds, "p &", ""},
      {"no wait", {"trap p &"}, k_fails, "p &", ""},
      {"a wait for another step", {"trap waits p & q"}, k_fails, "p &", ""},
      {"a wait for an earlier job", {"waits p & earlier"}, k_ends_somehow, "p & earlier", ""},
      {"the end of a watchdog", {"waits p & q"}, k_ends_somehow, "q", "stop q"},
      {"a part of a pipeline", {"waits p q piped"}, k_ends_somehow, "p", "stop p"},
      {"a pipeline that was half built", {"waits p q", "waits p q piped"}, k_ends_somehow, "p", "stop p"},
      {"the step of a dead script", {"waits p waits q below"}, k_ends_somehow, "q", "stop q"},
      {"the daemon of a step", {"waits p waits q & below"}, k_ends_somehow, "q &", ""},
      {"the step that su has left",
       {"waits p su waits q below setsid", "waits p su q setsid orphan"},
       k_fails,
       "q setsid",
       "stop q"},
      {"a look just after the signal", {"trap waits p &", "trap runs p &"}, k_fails, "p &", "stop p"},
      {"a shell that has gone on", {"waits p &", "runs p &", "runs p &"}, k_ends_somehow, "p &", ""},
      {"a slow trap", {"trap waits p", "trap waits p q"}, k_ends_somehow, "p", "stop p"},
      {"a slow trap after wait", {"trap waits p &", "trap waits p & q"}, k_fails, "p &", "stop p"},
      {"a harmless trap", {"trap waits p &", "trap waits p & q"}, k_succeeds, "p &", ""},
  });
}

TEST(StepRules, AKilledShellTakesItsStepsAlong) {
  check_cases({
      {"listed steps", {"p & q & setsid"}, k_is_killed, "p & q & setsid", "stop pq"},
      {"a step since the last look", {""}, k_is_killed, "p orphan", "stop p"},
      {"the step of a subshell", {"p q below"}, k_is_killed, "q orphan", "stop q"},
      {"the daemon of a step", {"p q below setsid"}, k_is_killed, "q setsid orphan", ""},
      {"a daemon that had left", {"p orphan"}, k_is_killed, "p orphan", ""},
      {"an earlier job", {"p & earlier"}, k_is_killed, "p & earlier", ""},
      {"a service under nohup", {"waits p & nohup q"}, k_is_killed, "p & nohup q", "stop q"},
      {"a step under nohup", {"waits p nohup"}, k_hangs_up, "p nohup", "keep p"},
      {"nohup p & wait", {"waits p & nohup"}, k_is_killed, "p & nohup", "keep p"},
      {"nohup within a step", {"waits p waits q nohup below"}, k_hangs_up, "q nohup", "keep q"},
      {"a script under nohup", {"nohup waits p nohup"}, k_is_killed, "nohup p nohup", "stop p"},
      {"exit 137", {"p nohup q & setsid r &"}, k_passes_on, "p nohup q & setsid r &", "stop r"},
      {"exit 137 during the wait", {"waits p & setsid"}, k_passes_on, "p & setsid", "stop p"},
  });
}

TEST(StepRules, ReadingIsNotWaiting) {
  check_cases({
      {"a success", {"trap p stream"}, k_succeeds, "p", ""},
      {"an unknown status", {"trap p stream"}, k_ends_somehow, "p", ""},
      {"a failure", {"p stream"}, k_fails, "p", "stop p"},
      {"a failure just after the loop", {"p stream", "p piping"}, k_fails, "p", "stop p"},
      {"a failure long after it", {"p stream", "p piping", "p piping", "p piping"}, k_fails, "p", ""},
      {"a stream under nohup", {"trap p stream nohup"}, k_fails, "p nohup", ""},
      {"a release", {"p stream"}, k_releases, "p piping r release", ""},
      {"a release with a trap", {"trap p stream"}, k_releases, "p piping r release", "undecided p"},
      {"and then a success", {"trap p stream"}, {true, 0}, "p piping r release", ""},
      {"or a death", {"trap p stream"}, {true, SIGTERM}, "p piping r release", "stop p"},
      {"x=$(p)", {"p captured"}, k_ends_somehow, "p", "stop p"},
      {"x=$(setsid p)", {"p captured setsid"}, k_ends_somehow, "p setsid", ""},
  });
}

TEST(StepRules, AReleaseStopsWhatATrapHasInterrupted) {
  check_cases({
      {"a step", {"trap waits p"}, k_releases, "p r release", "stop p"},
      {"no trap", {"waits p &"}, k_releases, "p & r release", ""},
      {"a trap that removes itself",
       {"trap waits p &", "waits p & q"},
       k_releases,
       "p & r release",
       "stop p"},
      {"a finished step", {"trap waits p & q"}, k_releases, "p & r release", ""},
      {"a release by the step", {"trap waits p"}, k_releases, "p r release below", ""},
      {"a return to the wait",
       {"trap waits p & q &", "trap waits p & q & r", "trap waits p & q &"},
       k_releases,
       "p & s release",
       ""},
      {"nohup p & wait", {"trap waits p & nohup"}, k_releases, "p & nohup r release", "stop p"},
      {"nohup beside another job",
       {"trap waits p & q & nohup"},
       k_releases,
       "p & q & nohup r release",
       "stop p"},
      {"an unseen step", {""}, k_releases, "trap p r release", "undecided p"},
      {"and then a death", {""}, {true, SIGTERM}, "trap p r release", "stop p"},
      {"an unseen job", {""}, k_releases, "trap p & r release", ""},
  });
}

}  // namespace
}  // namespace klock
