// SPDX-License-Identifier: MIT
// The loop of a waiter, in virtual time.
#include "lease/wait_loop.hpp"
#include "support/fake_session.hpp"
#include "unit/store/rules/simulation/scheduler.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

using namespace std::chrono_literals;
using test::FakeSession;
using test::no_news;

const auto k_held = [](Instant, Interrupt) -> Result<Attempt> { return Lease{.fence = 7}; };
const auto k_away = [](Instant, Interrupt) -> Result<Attempt> {
  return failure(ErrorKind::unreachable, "away");
};
const auto k_busy = [](Instant, Interrupt) -> Result<Attempt> { return Busy{.ahead = 2}; };

WaitPolicy patient() {
  return {.first_contact = 1s, .reconnect = 200ms};
}

class WaitLoop : public testing::Test {
 protected:
  // The interrupt k_signals is raised from the start.
  Result<AcquireResult> acquire(FakeSession& session, const WaitPolicy& policy, Interrupt interrupt,
                                const WaitObserver& observer) {
    std::optional<Result<AcquireResult>> result;
    scheduler_.spawn([&] { result.emplace(klock::acquire(session, policy, interrupt, observer)); })
        .is_signalled = true;
    while (scheduler_.step()) {
    }
    return std::move(result).value();
  }

 private:
  simulation::Scheduler scheduler_{1};
};

TEST_F(WaitLoop, TakesAFreeLockAtOnce) {
  FakeSession session;
  session.attempts = {k_held};
  const auto got = acquire(session, patient(), {}, {});
  ASSERT_TRUE(got);
  EXPECT_EQ(std::get<Lease>(*got).fence, 7u);
  EXPECT_EQ(session.calls(), std::vector<std::string>{"attempt"});
}

TEST_F(WaitLoop, DoesNotWaitOrQueueWhenToldNotTo) {
  FakeSession session;
  session.attempts = {k_busy};
  auto policy = patient();
  policy.wait = false;
  const auto got = acquire(session, policy, {}, {});
  ASSERT_TRUE(got);
  EXPECT_EQ(std::get<Busy>(*got).ahead, 2u);
  EXPECT_EQ(session.calls(), std::vector<std::string>{"attempt once"});
}

TEST_F(WaitLoop, AttemptsAgainOnAChange) {
  FakeSession session;
  session.attempts = {k_busy, k_held};
  session.wakes = {[](Instant, Interrupt) -> Result<Wake> { return Wake::changed; }};
  EXPECT_TRUE(std::holds_alternative<Lease>(*acquire(session, patient(), {}, {})));
  EXPECT_EQ(session.count("cancel"), 0u);
}

TEST_F(WaitLoop, PollsWithoutAChangeWhenTheStoreSaidSo) {
  FakeSession session;
  session.attempts = {
      [](Instant, Interrupt) -> Result<Attempt> { return Busy{.retry_at = BootClock::now() + 10ms}; },
      k_held};
  session.wakes = {no_news};
  EXPECT_TRUE(std::holds_alternative<Lease>(*acquire(session, patient(), {}, {})));
}

TEST_F(WaitLoop, KeepsTheWaitLimitAndLeavesTheQueue) {
  FakeSession session;
  session.attempts = {k_busy};
  session.wakes = {no_news};
  auto policy = patient();
  const auto start = BootClock::now();
  policy.limit = start + 150ms;
  const auto got = acquire(session, policy, {}, {});
  EXPECT_TRUE(std::holds_alternative<Busy>(*got));
  EXPECT_EQ(BootClock::now(), policy.limit);
  EXPECT_EQ(session.calls().back(), "attempt once");
}

TEST_F(WaitLoop, AtTheLimitTellsWhoHasItThenOrTakesItThen) {
  for (const bool becomes_free : {false, true}) {
    FakeSession session;
    session.attempts = {k_busy};
    session.attempts.push_back([=](Instant, Interrupt) -> Result<Attempt> {
      if (becomes_free) return Lease{};
      Busy later;
      later.ahead = 7;
      return later;
    });
    session.wakes = {no_news};
    auto policy = patient();
    policy.limit = BootClock::now() + 50ms;
    const auto got = acquire(session, policy, {}, {});
    ASSERT_TRUE(got);
    EXPECT_EQ(std::holds_alternative<Lease>(*got), becomes_free);
    if (!becomes_free) {
      EXPECT_EQ(std::get<Busy>(*got).ahead, 7u);
    }
  }
}

TEST_F(WaitLoop, WithdrawsFromAStoreThatIsAwayAtTheLimit) {
  FakeSession session;
  session.attempts = {k_busy, k_away};
  session.wakes = {no_news};
  auto policy = patient();
  policy.limit = BootClock::now() + 50ms;
  const auto got = acquire(session, policy, {}, {});
  ASSERT_TRUE(got);
  EXPECT_TRUE(std::holds_alternative<Busy>(*got));
  EXPECT_EQ(session.calls().back(), "cancel");
}

TEST_F(WaitLoop, ARequestThatTheLimitCutsShortIsNoOutage) {
  FakeSession session;
  session.attempts = {k_busy, [](Instant deadline, Interrupt) -> Result<Attempt> {
                        sleep_until(deadline, {});
                        return failure(ErrorKind::unreachable, "no answer");
                      }};
  session.wakes = {[](Instant, Interrupt) -> Result<Wake> { return Wake::changed; }};
  auto policy = patient();
  policy.limit = BootClock::now() + 300ms;
  const auto got = acquire(session, policy, {}, {});
  ASSERT_TRUE(got);
  EXPECT_EQ(std::get<Busy>(*got).ahead, 2u);
  EXPECT_EQ(session.calls().back(), "cancel");
}

TEST_F(WaitLoop, GivesUpWhenInterruptedAndLeavesTheQueue) {
  FakeSession session;
  session.attempts = {k_busy};
  session.wakes = {no_news};
  EXPECT_TRUE(std::holds_alternative<Interrupted>(*acquire(session, patient(), simulation::k_signals, {})));
  EXPECT_EQ(session.calls().back(), "cancel");
}

TEST_F(WaitLoop, AStoreThatNeverAnsweredIsUnreachable) {
  FakeSession session;
  session.attempts = {k_away};
  const auto got = acquire(session, patient(), {}, {});
  ASSERT_FALSE(got);
  EXPECT_EQ(got.error().kind, ErrorKind::unreachable);
  EXPECT_EQ(session.count("attempt"), 1u);
}

TEST_F(WaitLoop, AQueuedWaiterLooksForAVanishedStore) {
  FakeSession session;
  session.attempts = {k_busy, k_away, k_away, k_held};
  session.wakes = {[](Instant, Interrupt) -> Result<Wake> { return failure(ErrorKind::unreachable, "cut"); }};
  EXPECT_TRUE(std::holds_alternative<Lease>(*acquire(session, patient(), {}, {})));
  EXPECT_EQ(session.count("cancel"), 0u);
}

TEST_F(WaitLoop, WaitsOutAnOutageWhenToldTo) {
  FakeSession session;
  session.attempts = {k_away, k_away, k_held};
  auto policy = patient();
  policy.waits_for_store = true;
  std::vector<std::string> told;
  policy.on_away = [&](const Error& error) { told.push_back(error.what); };
  policy.on_back = [&](Duration away) { told.push_back(away >= 100ms ? "back" : "too soon"); };
  EXPECT_TRUE(std::holds_alternative<Lease>(*acquire(session, policy, {}, {})));
  EXPECT_EQ(told, (std::vector<std::string>{"away", "back"}));
  EXPECT_EQ(session.count("cancel"), 0u);
}

TEST_F(WaitLoop, TheLimitOrARefusalEndsTheWaitForTheStore) {
  const auto refused = [](Instant, Interrupt) -> Result<Attempt> {
    return failure(ErrorKind::refused, "no");
  };
  struct Case {
    bool wait;
    Duration limit;
    FakeSession::Script<Attempt> attempts;
    ErrorKind kind;
  };
  for (const Case& one : {Case{true, 120ms, {k_away}, ErrorKind::unreachable},
                          Case{false, 120ms, {k_away}, ErrorKind::unreachable},
                          Case{true, 10s, {k_away, refused, k_held}, ErrorKind::refused}}) {
    FakeSession session;
    session.attempts = one.attempts;
    auto policy = patient();
    policy.waits_for_store = true;
    policy.wait = one.wait;
    const Instant limit = BootClock::now() + one.limit;
    (one.wait ? policy.limit : policy.limit_without_wait) = limit;
    const auto got = acquire(session, policy, {}, {});
    ASSERT_FALSE(got);
    EXPECT_EQ(got.error().kind, one.kind);
    EXPECT_EQ(session.calls().back(), "cancel");
    EXPECT_LT(BootClock::now(), limit + 1s);
  }
}

TEST_F(WaitLoop, NonblockWaitsForTheStoreAndThenTriesTheLockOnce) {
  FakeSession session;
  session.attempts = {k_away, k_away, k_busy, k_held};
  auto policy = patient();
  policy.waits_for_store = true;
  policy.wait = false;
  policy.limit = BootClock::now();
  policy.limit_without_wait = policy.limit + 10s;
  EXPECT_TRUE(std::holds_alternative<Busy>(*acquire(session, policy, {}, {})));
  EXPECT_EQ(session.count("attempt once"), 3u);
  EXPECT_EQ(session.count("attempt"), 0u);
}

TEST_F(WaitLoop, WithNonblockAShortWaitForTheStoreDoesNotCutTheFirstRequestShort) {
  FakeSession session;
  session.attempts = {[](Instant deadline, Interrupt) -> Result<Attempt> {
    if (deadline < BootClock::now() + 5s) return failure(ErrorKind::unreachable, "no answer");
    return Lease{};
  }};
  const WaitPolicy policy{.wait = false,
                          .first_contact = 5s,
                          .waits_for_store = true,
                          .limit_without_wait = BootClock::now() + 2s};
  EXPECT_TRUE(acquire(session, policy, {}, {}));
}

TEST_F(WaitLoop, AnInterruptEndsTheWaitForTheStore) {
  FakeSession session;
  session.attempts = {k_away};
  auto policy = patient();
  policy.waits_for_store = true;
  EXPECT_TRUE(std::holds_alternative<Interrupted>(*acquire(session, policy, simulation::k_signals, {})));
  EXPECT_EQ(session.calls().back(), "cancel");
}

TEST_F(WaitLoop, AQueuedWaiterGivesUpOnAStoreThatStaysAway) {
  FakeSession session;
  session.attempts = {k_busy, k_away};
  session.wakes = {[](Instant, Interrupt) -> Result<Wake> { return Wake::changed; }};
  const auto start = BootClock::now();
  EXPECT_FALSE(acquire(session, patient(), {}, {}));
  EXPECT_GE(BootClock::now() - start, 200ms);
}

TEST_F(WaitLoop, ARefusalIsFinalEvenInTheQueue) {
  FakeSession session;
  session.attempts = {
      k_busy, [](Instant, Interrupt) -> Result<Attempt> { return failure(ErrorKind::refused, "no"); }};
  session.wakes = {[](Instant, Interrupt) -> Result<Wake> { return Wake::changed; }};
  const auto got = acquire(session, patient(), {}, {});
  ASSERT_FALSE(got);
  EXPECT_EQ(got.error().kind, ErrorKind::refused);
  EXPECT_EQ(session.count("cancel"), 1u);
}

TEST_F(WaitLoop, ALateSignOfLifeCountsMoreThanTheSilenceBeforeIt) {
  FakeSession session;
  session.attempts = {k_busy, k_away, [](Instant deadline, Interrupt) -> Result<Attempt> {
                        sleep_until(deadline, {});
                        return failure(ErrorKind::not_ready, "the pool is full");
                      }};
  session.wakes = {[](Instant, Interrupt) -> Result<Wake> { return Wake::changed; }};
  const auto got = acquire(session, {.first_contact = 50ms, .reconnect = 200ms}, {}, {});
  ASSERT_FALSE(got);
  EXPECT_EQ(got.error().kind, ErrorKind::not_ready);
}

TEST_F(WaitLoop, TellsTheObserverWhenItAsksForIt) {
  FakeSession session;
  session.attempts = {k_busy};
  session.wakes = {no_news};
  auto policy = patient();
  policy.limit = BootClock::now() + 200ms;
  int told = 0;
  const auto got = acquire(session, policy, {}, [&](const Busy& busy) {
    EXPECT_EQ(busy.ahead, 2u);
    ++told;
    return BootClock::now() + 40ms;
  });
  EXPECT_TRUE(got);
  EXPECT_GE(told, 3);
  EXPECT_LE(told, 6);
}

}  // namespace
}  // namespace klock
