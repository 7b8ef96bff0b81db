// SPDX-License-Identifier: MIT
// Stop, wait, release: who dies when, and what has to wait for it.
#include "supervise/guarded_command.hpp"
#include "support/driven_command.hpp"

#include <gtest/gtest.h>

#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>

namespace klock::test {
namespace {

// Waits for `count` pids in `file`.
std::vector<pid_t> pids_in(const std::string& file, std::size_t count) {
  EXPECT_TRUE(eventually([&] { return lines_of(file).size() >= count; }));
  std::vector<pid_t> pids;
  for (const auto& line : lines_of(file)) pids.push_back(std::stoi(line));
  return pids;
}

bool any_lives(const std::vector<pid_t>& pids) {
  for (const pid_t pid : pids)
    if (lives(pid)) return true;
  return false;
}

// A command of three generations that ignores TERM; each writes its pid.
constexpr const char* k_stubborn =
    "trap '' TERM; echo $$ >> $1; sh -c 'echo $$ >> $1; sh -c \"echo \\$\\$ >> $1; sleep 60; :\" sh $1; :' "
    "sh $1; :";

TEST(Stop, ReachesATermIgnoringGrandchild) {
  DrivenCommand job({"stop=300", "kill_after=300"}, shell(k_stubborn, "@/pids"));
  const auto pids = pids_in(job.out("pids"), 3);
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_FALSE(any_lives(pids));
  EXPECT_EQ(job.ended_cause(), cause(StopCause::forced));
  EXPECT_EQ(job.ended_status(), SIGKILL);
}

TEST(Stop, GivesTimeToCleanUp) {
  DrivenCommand job({"stop=200", "kill_after=5000"},
                    shell("trap 'sleep 0.3; echo clean > $1; exit 3' TERM; sleep 60 & wait", "@/out"));
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_EQ(slurp(job.out("out")), "clean\n");
  EXPECT_EQ(job.ended_status(), 3 << 8);
}

TEST(Stop, SendsTheChosenSignal) {
  DrivenCommand job(
      {"stop=200", "kill_after=5000", "signal=10"},
      shell("trap 'echo usr1 > $1; exit 0' USR1; trap '' TERM; while :; do sleep 0.01; done", "@/out"));
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_EQ(slurp(job.out("out")), "usr1\n");
}

TEST(Stop, WithoutGraceKillsAtOnce) {
  DrivenCommand job({"stop=200", "kill_after=0"}, shell("trap 'echo term > $1' TERM; sleep 60", "@/out"));
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_EQ(job.ended_status(), SIGKILL);
  EXPECT_EQ(slurp(job.out("out")), "");
}

TEST(Stop, WakesASuspendedCommand) {
  DrivenCommand job({"stop=300", "kill_after=5000"}, {"sleep", "60"});
  kill(job.command(), SIGSTOP);
  EXPECT_EQ(job.exit_code(3000), 79);
  EXPECT_EQ(job.ended_status(), SIGTERM);
}

TEST(Stop, TheLeaderMayGoBeforeItsGroup) {
  DrivenCommand job(
      {"stop=300", "kill_after=500"},
      shell("(trap '' TERM; echo ready >> $1; sleep 60; :) & echo $! >> $1; trap 'exit 0' TERM; wait",
            "@/pids"));
  const auto began = BootClock::now();
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_GE(ms_since(began), 700);
  for (const auto& line : lines_of(job.out("pids"))) EXPECT_TRUE(line == "ready" || !lives(std::stoi(line)));
  EXPECT_EQ(job.ended_status(), 0);
}

TEST(Stop, LeavesAloneWhatLeftTheGroup) {
  DrivenCommand job({"stop=1000", "kill_after=100"},
                    shell("setsid sleep 60 & echo $! > $1; sleep 60 & echo $! >> $1; sleep 60", "@/pids"));
  const auto pids = pids_in(job.out("pids"), 2);
  ASSERT_EQ(pids.size(), 2U);
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_TRUE(lives(pids[0]));
  EXPECT_FALSE(lives(pids[1]));
}

TEST(Stop, TreeReachesWhatLeftTheGroupToo) {
  DrivenCommand job(
      {"stop=400", "kill_after=200", "tree=1"},
      shell("setsid sh -c 'trap \"\" TERM; echo $$ > $1; sleep 60; :' sh $1 & sleep 60", "@/pids"));
  const auto daemon = pids_in(job.out("pids"), 1);
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_FALSE(any_lives(daemon));
}

TEST(Stop, MaxHold) {
  DrivenCommand job({"max_hold=300", "kill_after=100"}, shell(k_stubborn, "@/pids"));
  const auto pids = pids_in(job.out("pids"), 3);
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_EQ(job.ended_cause(), cause(StopCause::max_hold));
  EXPECT_FALSE(any_lives(pids));
}

TEST(Deadline, StopsWithTermFirstAndIsDeadBeforeIt) {
  DrivenCommand job({"lease=1500", "kill_after=500"},
                    shell("trap 'echo term >> $1' TERM; while :; do sleep 0.01; done", "@/term"));
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_EQ(job.ended_cause(), cause(StopCause::deadline));
  EXPECT_EQ(slurp(job.out("term")), "term\n");
  EXPECT_GE(job.ended_before_deadline_ms(), 0);
  EXPECT_LE(job.ended_before_deadline_ms(), 110);
}

TEST(Deadline, AWillingCommandGoesAtTheFirstWord) {
  DrivenCommand job({"lease=1500", "kill_after=500"}, {"sleep", "60"});
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_EQ(job.ended_status(), SIGTERM);
  EXPECT_GE(job.ended_before_deadline_ms(), 110);
  EXPECT_LE(job.ended_before_deadline_ms(), 500);
}

TEST(Deadline, HoldsThoughMainIsFrozen) {
  const auto began = BootClock::now();
  DrivenCommand job({"lease=1000", "renew=1", "kill_after=200"}, shell(k_stubborn, "@/pids"));
  const auto pids = pids_in(job.out("pids"), 3);
  kill(job.main(), SIGSTOP);
  EXPECT_TRUE(eventually([&] { return !any_lives(pids); }, 3000));
  EXPECT_LT(ms_since(began),
            1500 * slow_factor());  // frozen at most 400 ms after the start, and then one lease
  kill(job.main(), SIGCONT);
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_EQ(job.ended_cause(), cause(StopCause::deadline));
}

TEST(Deadline, MovesWhenExtended) {
  DrivenCommand job({"lease=1500", "renew=1", "kill_after=100"}, shell("sleep 3; exit 4"));
  EXPECT_EQ(job.exit_code(), 4);
  EXPECT_EQ(job.ended_cause(), cause(StopCause::none));
}

TEST(Deadline, OnlyWarnsWhenToldSo) {
  DrivenCommand job({"lease=1000", "warn=1"}, shell("sleep 1.5; exit 4"));
  EXPECT_EQ(job.exit_code(), 4);
}

TEST(Deadline, NothingIsStartedAfterIt) {
  DrivenCommand job({"lease=5", "kill_after=0"}, shell("touch $1", "@/ran"));
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_EQ(job.ended_status(), -1);
  EXPECT_EQ(job.ended_cause(), cause(StopCause::deadline));
  EXPECT_NE(access(job.out("ran").c_str(), F_OK), 0);
}

TEST(MainGone, TheGroupDiesAndThenTheLastWillIsDone) {
  DrivenCommand job({"kill_after=200", "will=@/will", "started=@/started", "hold=@/hold"},
                    shell(k_stubborn, "@/pids"));
  const auto pids = pids_in(job.out("pids"), 3);
  const std::string will = job.out("will");
  kill(job.main(), SIGKILL);
  job.wait();
  ASSERT_TRUE(eventually([&] {
    const bool done = slurp(will) == "will\n";
    EXPECT_TRUE(!done || !any_lives(pids));
    return done;
  }));
  EXPECT_EQ(slurp(job.out("started")), "started\n");
}

TEST(MainGone, AWaitingGuardDoesTheLastWillAtOnce) {
  DrivenCommand job({"start_after=60000", "kill_after=5000", "will=@/will", "started=@/started"}, {"true"});
  const pid_t guard = job.guard();
  kill(job.main(), SIGKILL);
  EXPECT_TRUE(eventually([&] { return slurp(job.out("will")) == "will\n" && !lives(guard); }, 1000));
  EXPECT_EQ(slurp(job.out("started")), "");
}

TEST(MainGone, TheHoldIsKeptUntilTheCommandIsDead) {
  DrivenCommand job({"kill_after=600", "hold=@/hold"}, shell(k_stubborn, "@/pids"), [] {});
  const auto pids = pids_in(job.out("pids"), 3);
  // Who has the file open? The guard's copy is what keeps a kernel lock.
  const pid_t guard = job.guard();
  const auto guard_has_it = [&] {
    for (int fd = 3; fd < 10; ++fd) {
      char target[256] = {};
      const std::string link = "/proc/" + std::to_string(guard) + "/fd/" + std::to_string(fd);
      if (readlink(link.c_str(), target, sizeof target - 1) > 0 && job.out("hold") == target) return true;
    }
    return false;
  };
  EXPECT_TRUE(guard_has_it());
  kill(job.main(), SIGKILL);
  EXPECT_TRUE(eventually([&] {
    const bool living = any_lives(pids);
    if (living && lives(guard)) return false;
    EXPECT_FALSE(living);
    return true;
  }));
  EXPECT_TRUE(eventually([&] { return !guard_has_it(); }));
}

TEST(MainGone, DroppingAJobStopsItAndDoesTheLastWill) {
  DrivenCommand job({"drop=300", "kill_after=100", "will=@/will"}, shell(k_stubborn, "@/pids"));
  const auto pids = pids_in(job.out("pids"), 3);
  EXPECT_EQ(job.exit_code(), 0);
  EXPECT_FALSE(any_lives(pids));
  EXPECT_EQ(slurp(job.out("will")), "will\n");
}

TEST(GuardGone, MainStopsTheGroup) {
  DrivenCommand job({"kill_after=300", "will=@/will"}, shell(k_stubborn, "@/pids"));
  const auto pids = pids_in(job.out("pids"), 3);
  kill(job.guard(), SIGKILL);
  EXPECT_EQ(job.exit_code(), 79);
  EXPECT_FALSE(any_lives(pids));
  EXPECT_EQ(job.ended_cause(), cause(StopCause::guard_gone));
  EXPECT_EQ(slurp(job.out("will")), "");
}

TEST(GuardGone, BeforeTheStartItIsASystemError) {
  DrivenCommand job({"start_after=60000"}, {"true"});
  kill(job.guard(), SIGKILL);
  EXPECT_EQ(job.exit_code(3000), 79);
  EXPECT_EQ(job.ended_cause(), cause(StopCause::guard_gone));
}

TEST(GuardGone, WhenBothAreKilledTheCommandGoesToo) {
  DrivenCommand job({"kill_after=5000"}, {"sleep", "60"});
  const pid_t command = job.command();
  const pid_t guard = job.guard();
  kill(job.main(), SIGSTOP);
  kill(guard, SIGKILL);
  kill(job.main(), SIGKILL);
  EXPECT_TRUE(eventually([&] { return !lives(command); }, 1000));
}

TEST(Guard, OutlivesWhatHitsTheWholeGroup) {
  DrivenCommand job({"kill_after=100", "will=@/will"}, shell(k_stubborn, "@/pids"), [] { setpgid(0, 0); });
  const auto pids = pids_in(job.out("pids"), 3);
  kill(-job.main(), SIGKILL);
  EXPECT_TRUE(eventually([&] { return slurp(job.out("will")) == "will\n"; }, 2000));
  EXPECT_FALSE(any_lives(pids));
}

TEST(Guard, AFrozenOneIsWokenToDoItsWork) {
  DrivenCommand job({"stop=2000", "kill_after=200"}, {"sleep", "60"});
  job.command();
  const pid_t guard = job.guard();
  kill(guard, SIGSTOP);
  ASSERT_TRUE(eventually([&] { return state_of(guard) == 'T'; }));
  EXPECT_EQ(job.exit_code(4500), 79);
  EXPECT_EQ(job.ended_cause(), cause(StopCause::forced));
}

TEST(Guard, PassesOnASignalThatAsksToEnd) {
  for (const int signal : {SIGTERM, SIGINT, SIGHUP, SIGQUIT}) {
    DrivenCommand job({}, shell("trap 'exit 6' 1 2 3 15; : > $1; while :; do sleep 0.02; done", "@/up"));
    ASSERT_TRUE(eventually([&] { return access(job.out("up").c_str(), F_OK) == 0; }));
    kill(job.guard(), signal);
    EXPECT_EQ(job.exit_code(), 6);
  }
}

TEST(Guard, IsNotImpressedByOtherSignals) {
  DrivenCommand job({}, shell("until test -e $1; do sleep 0.02; done", "@/go"));
  const pid_t guard = job.guard();
  job.command();
  for (const int signal : {SIGUSR1, SIGTSTP, SIGTTIN, SIGRTMAX}) kill(guard, signal);
  ASSERT_EQ(symlink("/", job.out("go").c_str()), 0);
  EXPECT_EQ(job.exit_code(), 0);
}

TEST(Forwarded, WhatIsLeftAfterATermGetsGraceAndThenKill) {
  for (const int signal : {SIGHUP, SIGINT, SIGQUIT, SIGTERM}) {
    DrivenCommand job({"kill_after=300"},
                      {"/bin/bash", "-c",
                       "(trap '' 1 2 3 15; echo $BASHPID >> $1; sleep 60; :) & trap 'exit 6' 1 2 3 15; "
                       "while [ ! -s $1 ]; do sleep 0.01; done; echo $! >> $1; while :; do sleep 0.01; done",
                       "sh", "@/pids"});
    const auto pids = pids_in(job.out("pids"), 2);
    const auto began = BootClock::now();
    job.signal(signal);
    EXPECT_EQ(job.exit_code(), 6);
    EXPECT_GE(ms_since(began), 290);
    EXPECT_FALSE(any_lives(pids));
    EXPECT_EQ(job.ended_cause(), cause(StopCause::none));
  }
}

TEST(Forwarded, ACommandMayTakeItsTime) {
  DrivenCommand job({"kill_after=100"},
                    shell("trap 'sleep 0.6; exit 8' TERM; echo ready > $1; sleep 60 & wait", "@/out"));
  ASSERT_TRUE(eventually([&] { return slurp(job.out("out")) == "ready\n"; }));
  job.signal(SIGTERM);
  EXPECT_EQ(job.exit_code(), 8);
}

TEST(Forwarded, AGivenKillAfterBoundsIt) {
  DrivenCommand job({"kill_after=200", "bound=1"},
                    shell("trap '' TERM; echo $$ > $1; while :; do sleep 0.01; done", "@/pids"));
  pids_in(job.out("pids"), 1);
  job.signal(SIGTERM);
  const int status = job.wait(3000);
  ASSERT_TRUE(WIFSIGNALED(status));
  EXPECT_EQ(WTERMSIG(status), SIGKILL);
  EXPECT_EQ(job.ended_cause(), cause(StopCause::none));
}

TEST(Forwarded, Usr1IsNoReasonToCleanUp) {
  DrivenCommand job(
      {"kill_after=100"},
      shell("trap '' USR1; sleep 60 & echo $! > $1; trap 'exit 0' USR1; echo >> $1; while :; do "
            "sleep 0.01; done",
            "@/out"));
  ASSERT_TRUE(eventually([&] { return lines_of(job.out("out")).size() == 2; }));
  job.signal(SIGUSR1);
  EXPECT_EQ(job.exit_code(), 0);
  EXPECT_TRUE(lives(std::stoi(slurp(job.out("out")))));
}

}  // namespace
}  // namespace klock::test
