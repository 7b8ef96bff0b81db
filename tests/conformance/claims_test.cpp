// SPDX-License-Identifier: MIT
// Over every store: once-only work, limits of the queue, nested runs, and holds that are known by their token
// alone.
#include "store_conformance.hpp"
#include "support/contender.hpp"

#include <atomic>
#include <thread>
#include <vector>

namespace klock::test {
namespace {

class ClaimConformance : public StoreConformance {
 protected:
  static Claim once(const std::string& key, Duration keep = std::chrono::hours(1)) {
    Claim claim = claim_of("n");
    claim.once = Once{key, keep};
    return claim;
  }
  static bool is_completed(Contender& session) {
    const auto attempt = session.attempt(true, soon(), {});
    EXPECT_TRUE(attempt) << attempt.error().what;
    return attempt && std::holds_alternative<Completed>(*attempt);
  }
  std::optional<Mark> mark(const std::string& key) {
    auto found = store_->marks().value()->mark(claim_of("n").lock, key, soon());
    EXPECT_TRUE(found) << found.error().what;
    return found ? *found : std::nullopt;
  }
  static Claim inside(const Claim& outer, Mode mode = Mode::exclusive) {
    Claim claim = claim_of("n");
    claim.mode = mode;
    claim.ancestors = {Token{*random_hex128()}, outer.token};
    return claim;
  }
};

class FullClaimConformance : public ClaimConformance {};  // with what a Redlock refuses

TEST_P(FullClaimConformance, CompletedWorkIsNotDoneAgain) {
  auto mine = contend(*store_, once("2026-11-30"));
  ASSERT_TRUE(take(*mine));
  EXPECT_EQ(*mine->complete(soon(), {}), Released::done);
  EXPECT_EQ(look().occupancy, Occupancy::free);

  auto again = contend(*store_, once("2026-11-30"));
  const auto attempt = again->attempt(true, soon(), {});
  ASSERT_TRUE(attempt) << attempt.error().what;
  ASSERT_TRUE(std::holds_alternative<Completed>(*attempt));
  const Mark& done = std::get<Completed>(*attempt).mark;
  EXPECT_EQ(done.key, "2026-11-30");
  EXPECT_EQ(done.who.pid, getpid());
  EXPECT_EQ(done.who.message, "message of n");
  EXPECT_GT(done.since_wall_ms, 0);
  ASSERT_TRUE(done.expires_in);
  EXPECT_GT(*done.expires_in, std::chrono::minutes(59));
  again->cancel(soon());
  EXPECT_EQ(look().occupancy, Occupancy::free);
  EXPECT_TRUE(look().waiters.empty());

  auto other = contend(*store_, once("2026-12-01"));
  EXPECT_TRUE(take(*other)) << "another key";
  EXPECT_EQ(*other->release(soon(), {}), Released::done);
  EXPECT_FALSE(mark("2026-12-01")) << "released, not completed";
  ASSERT_TRUE(mark("2026-11-30"));
  EXPECT_EQ(mark("2026-11-30")->who.program, "conformance");
  EXPECT_TRUE(*store_->marks().value()->clear_mark(claim_of("n").lock, "2026-11-30", soon()));
  EXPECT_FALSE(*store_->marks().value()->clear_mark(claim_of("n").lock, "2026-11-30", soon()));
  EXPECT_FALSE(mark("2026-11-30"));
  EXPECT_TRUE(take(*again));
}

TEST_P(FullClaimConformance, MarksOfStrangeKeysAreKeptApart) {
  for (const std::string& key :
       std::vector<std::string>{"a/b", "a%2Fb", "../../x", " ", "ä\n", "{t}", std::string(300, 'x')}) {
    EXPECT_FALSE(mark(key)) << key;
    auto mine = contend(*store_, once(key));
    ASSERT_TRUE(take(*mine)) << key;
    EXPECT_EQ(*mine->complete(soon(), {}), Released::done);
    EXPECT_TRUE(mark(key)) << key;
  }
}

TEST_P(FullClaimConformance, AWaiterLearnsThatTheWorkHasBeenDone) {
  auto first = contend(*store_, once("k"));
  ASSERT_TRUE(take(*first));
  auto second = contend(*store_, once("k"));
  auto third = contend(*store_, claim_of("n"));
  ASSERT_TRUE(is_busy(*second, true));
  ASSERT_TRUE(is_busy(*third, true));
  EXPECT_EQ(*first->complete(soon(), {}), Released::done);
  EXPECT_TRUE(is_completed(*second));
  second->cancel(soon());
  EXPECT_TRUE(take(*third)) << "the grant went on";
}

std::vector<bool> existing(MarkStore& marks, const std::vector<MarkName>& names) {
  std::vector<bool> flags;
  const auto found = marks.read_marks(names, BootClock::now() + std::chrono::seconds(20), {});
  for (const auto& mark : *found) flags.push_back(mark.has_value());
  return flags;
}

TEST_P(FullClaimConformance, AMarkKeepsItsNoteAndItsTimeWhenItIsExtended) {
  Claim claim = once("k");
  claim.who.message = R"(,"note":"other","since_ms":1,)";
  auto mine = contend(*store_, claim);
  ASSERT_TRUE(take(*mine));
  const std::int64_t before_ms = wall_ms();
  const MarkNote brief{"1@2.3 4", "5.6", "0123456789abcdef0123456789abcdef", true};
  MarkNote whole = brief;
  whole.job = "caf\u00e9\"";
  whole.work = "01234567";
  EXPECT_EQ(*mine->release(soon(), {}, {.write_mark = true, .note = whole}), Released::done);
  MarkStore& marks = **store_->marks();
  ASSERT_TRUE(marks.add_marks({{once("late"), {"4@5.6 gone"}}}, soon(), {}));
  const std::vector<MarkName> names{{claim.lock, "k"}, {claim.lock, "late"}};
  ASSERT_TRUE(marks.extend_marks(names, std::chrono::days(30), soon(), {}));
  const BriefMarks found = *marks.read_marks(names, soon(), {});
  EXPECT_EQ(found.at(0).value().note, brief);
  EXPECT_GE(found.at(0).value().since_wall_ms, before_ms);
  EXPECT_EQ(found.at(1).value().note, MarkNote{"4@5.6 gone"});
  EXPECT_EQ(marks.mark(claim.lock, "k", soon())->value().note, whole);
}

TEST_P(FullClaimConformance, AClaimThatReplacesAMarkGetsTheLock) {
  ASSERT_TRUE((*store_->marks())->add_marks({{once("k")}}, soon(), {}));
  Claim claim = once("k");
  claim.once->replaces = true;
  EXPECT_TRUE(take(*contend(*store_, claim)));
}

TEST_P(FullClaimConformance, OneRequestFindsTheMarksOfManyLocksInTheirOrder) {
  auto mine = contend(*store_, once("k"));
  ASSERT_TRUE(take(*mine));
  EXPECT_EQ(*mine->complete(soon(), {}), Released::done);
  const std::vector<MarkName> asked{{claim_of("a").lock, "k"},
                                    {claim_of("b'\\%").lock, "k'\\%"},
                                    {once("k").lock, "k"},
                                    {once("k").lock, "other"}};
  EXPECT_EQ(existing(**store_->marks(), asked), std::vector({false, false, true, false}));
}

TEST_P(FullClaimConformance, OneRequestClearsTheNamedMarksAndNoOthers) {
  std::vector<MarkName> all;
  for (const std::string key : {"a", "b'\\%", "c"}) {
    auto mine = contend(*store_, once(key));
    ASSERT_TRUE(take(*mine));
    EXPECT_EQ(*mine->complete(soon(), {}), Released::done);
    all.push_back({once(key).lock, key});
  }
  MarkStore& marks = **store_->marks();
  ASSERT_EQ(existing(marks, all), std::vector(3, true));
  EXPECT_TRUE(marks.clear_marks({all[0], {claim_of("z").lock, "c"}, all[1]}, soon()));
  EXPECT_EQ(existing(marks, all), std::vector({false, false, true}));
}

TEST_P(FullClaimConformance, AMarkExpires) {
  auto mine = contend(*store_, once("k", milliseconds(200)));
  ASSERT_TRUE(take(*mine));
  EXPECT_EQ(*mine->complete(soon(), {}), Released::done);
  const Instant end = in(seconds(3));
  while (mark("k") && BootClock::now() < end) std::this_thread::sleep_for(milliseconds(10));
  auto again = contend(*store_, once("k"));
  EXPECT_TRUE(take(*again));
}

TEST_P(FullClaimConformance, ALostHoldLeavesNoMark) {
  auto mine = contend(*store_, once("k"));
  ASSERT_TRUE(take(*mine));
  place_->lose_record("klock:n");
  EXPECT_NE(*mine->complete(soon(), {}), Released::done);
  EXPECT_FALSE(mark("k"));
}

TEST_P(FullClaimConformance, TwentyAtOnceDoItOnce) {
  for (int round = 0; round < 5; ++round) {
    const std::string key = "round " + std::to_string(round);
    std::atomic<int> ran{0};
    std::atomic<int> skipped{0};
    std::vector<std::thread> threads;
    for (int t = 0; t < 20; ++t)
      threads.emplace_back([&] {
        auto mine = contend(*store_, once(key));
        const Instant end = in(seconds(20));
        while (BootClock::now() < end) {
          const auto attempt = mine->attempt(true, end, {});
          if (!attempt) continue;
          if (std::holds_alternative<Completed>(*attempt)) {
            mine->cancel(end);
            ++skipped;
            return;
          }
          if (std::holds_alternative<Lease>(*attempt)) {
            ++ran;
            EXPECT_EQ(*mine->complete(end, {}), Released::done);
            return;
          }
          (void)mine->wait_for_change(std::min(end, std::get<Busy>(*attempt).retry_at), {});
        }
      });
    for (auto& thread : threads) thread.join();
    EXPECT_EQ(ran, 1);
    EXPECT_EQ(skipped, 19);
  }
}

TEST_P(FullClaimConformance, AFullQueueIsNotJoined) {
  Claim claim = claim_of("n");
  claim.max_waiters = 1;
  auto holder = session();
  ASSERT_TRUE(take(*holder));
  auto first = contend(*store_, claim);
  auto attempt = first->attempt(true, soon(), {});
  ASSERT_TRUE(attempt) << attempt.error().what;
  EXPECT_FALSE(std::get<Busy>(*attempt).full) << "nobody waits yet";
  attempt = first->attempt(true, soon(), {});
  EXPECT_FALSE(std::get<Busy>(*attempt).full) << "it is in the queue itself";
  claim.token = Token{*random_hex128()};
  auto second = contend(*store_, claim);
  attempt = second->attempt(true, soon(), {});
  ASSERT_TRUE(attempt) << attempt.error().what;
  EXPECT_TRUE(std::get<Busy>(*attempt).full);
  EXPECT_EQ(look().waiters.size(), 1U);
  first->cancel(soon());
  attempt = second->attempt(true, soon(), {});
  EXPECT_FALSE(std::get<Busy>(*attempt).full);
  claim.max_waiters = 0;
  claim.token = Token{*random_hex128()};
  auto third = contend(*store_, claim);
  attempt = third->attempt(true, soon(), {});
  EXPECT_TRUE(std::get<Busy>(*attempt).full);
}

TEST_P(ClaimConformance, AnAncestorsHoldIsJoined) {
  const Claim outer = claim_of("n");
  auto mine = contend(*store_, outer);
  const auto lease = take(*mine);
  ASSERT_TRUE(lease);
  for (const Mode mode : {Mode::exclusive, Mode::shared}) {
    auto nested = contend(*store_, inside(outer, mode));
    const auto attempt = nested->attempt(true, soon(), {});
    ASSERT_TRUE(attempt) << attempt.error().what;
    ASSERT_TRUE(std::holds_alternative<Lease>(*attempt));
    EXPECT_TRUE(std::get<Lease>(*attempt).joined);
    EXPECT_EQ(std::get<Lease>(*attempt).fence, lease->fence);
    const auto renewal = nested->renew(soon(), {});
    ASSERT_TRUE(renewal) << renewal.error().what;
    EXPECT_TRUE(std::holds_alternative<Renewed>(*renewal));
    EXPECT_EQ(*nested->release(soon(), {}), Released::done);
    EXPECT_EQ(look().occupancy, Occupancy::held) << "it is the ancestor's";
  }
}

TEST_P(ClaimConformance, AHoldStaysUntilThoseWhoHaveJoinedItHaveReleased) {
  for (const Mode mode : {Mode::exclusive, Mode::slots}) {
    Claim outer = claim_of("n");
    outer.mode = mode;
    outer.slots = mode == Mode::slots ? 1 : 0;
    auto mine = contend(*store_, outer);
    ASSERT_TRUE(take(*mine));
    std::vector<std::unique_ptr<Contender>> nested;
    for (int i = 0; i < 2; ++i) {
      Claim claim = inside(outer, mode);
      claim.slots = outer.slots;
      nested.push_back(contend(*store_, claim));
      const auto lease = take(*nested.back());
      ASSERT_TRUE(lease);
      EXPECT_TRUE(lease->joined);
    }
    EXPECT_EQ(*mine->release(soon(), {}), Released::done);
    mine.reset();
    Claim competitor = claim_of("n");
    competitor.mode = mode;
    competitor.slots = outer.slots;
    auto waiting = contend(*store_, competitor);
    for (auto& one : nested) {
      EXPECT_EQ(look().occupancy, Occupancy::held);
      EXPECT_EQ(look().holders.at(0).id, outer.token.id());
      EXPECT_TRUE(is_busy(*waiting, true));
      const auto renewal = one->renew(soon(), {});
      ASSERT_TRUE(renewal) << renewal.error().what;
      EXPECT_TRUE(std::holds_alternative<Renewed>(*renewal));
      EXPECT_EQ(*one->release(soon(), {}), Released::done);
    }
    EXPECT_TRUE(take(*waiting, seconds(1))) << "the last one hands it over";
    EXPECT_EQ(*waiting->release(soon(), {}), Released::done);
    EXPECT_EQ(look().occupancy, Occupancy::free);
  }
}

TEST_P(ClaimConformance, AStopReachesThoseWhoHaveJoined) {
  const Claim outer = claim_of("n");
  auto mine = contend(*store_, outer);
  ASSERT_TRUE(take(*mine));
  auto nested = contend(*store_, inside(outer));
  ASSERT_TRUE(take(*nested));
  EXPECT_EQ(*mine->release(soon(), {}), Released::done);
  mine.reset();
  const LockState state = look();
  EXPECT_EQ(*ask_stop(*store_, state.lock, state.holders.at(0), {"root@here", "why"}, soon()),
            Eviction::done);
  const auto renewal = nested->renew(soon(), {});
  ASSERT_TRUE(renewal) << renewal.error().what;
  ASSERT_TRUE(std::get<Renewed>(*renewal).stop);
  EXPECT_EQ(std::get<Renewed>(*renewal).stop->reason, "why");
  EXPECT_EQ(*nested->release(soon(), {}), Released::done);
  EXPECT_EQ(look().occupancy, Occupancy::free);
}

// 1. the inner run finds the outer one's hold  2. the outer one releases  3. another takes the lock.
TEST_P(ClaimConformance, JoiningAndReleasingExcludeEachOther) {
  std::atomic<int> inside_now{0};
  std::atomic<int> overlaps{0};
  for (int round = 0; round < 60; ++round) {
    const Claim outer = claim_of("n");
    auto mine = contend(*store_, outer);
    ASSERT_TRUE(take(*mine));
    const auto visit = [&](const Claim& claim) {
      auto session = contend(*store_, claim);
      if (!take(*session)) return;
      if (++inside_now != 1) ++overlaps;
      std::this_thread::sleep_for(milliseconds(1));
      --inside_now;
      EXPECT_EQ(*session->release(in(seconds(5)), {}), Released::done);
    };
    std::thread inner([&] { visit(inside(outer)); });
    std::thread other([&] { visit(claim_of("n")); });
    std::this_thread::sleep_for(std::chrono::microseconds(round * 20));
    EXPECT_EQ(*mine->release(soon(), {}), Released::done);
    mine.reset();
    inner.join();
    other.join();
  }
  EXPECT_EQ(overlaps, 0);
  EXPECT_EQ(look().occupancy, Occupancy::free);
}

TEST_P(FullClaimConformance, SlotsWithinAHoldAreCounted) {
  Claim outer = claim_of("n");
  outer.mode = Mode::slots;
  outer.slots = 3;
  auto mine = contend(*store_, outer);
  ASSERT_TRUE(take(*mine));
  for (const std::size_t slots : {std::size_t{1}, std::size_t{5}}) {
    Claim claim = inside(outer, Mode::slots);
    claim.slots = slots;
    auto nested = contend(*store_, claim);
    const auto attempt = nested->attempt(true, soon(), {});
    ASSERT_FALSE(attempt) << slots;
    EXPECT_EQ(attempt.error().kind, ErrorKind::config);
  }
  Claim reader = claim_of("n");
  reader.mode = Mode::shared;
  auto shared = contend(*store_, reader);
  ASSERT_TRUE(take(*shared));
  Claim within = inside(reader, Mode::slots);
  within.slots = 3;
  auto nested = contend(*store_, within);
  const auto attempt = nested->attempt(true, soon(), {});
  ASSERT_FALSE(attempt);
  EXPECT_EQ(attempt.error().kind, ErrorKind::config);
}

TEST_P(ClaimConformance, TheIdOfAHoldIsNotItsToken) {
  Claim claim = claim_of("n");
  claim.detached = true;
  ASSERT_TRUE(take(*contend(*store_, claim)));
  Claim guessed = claim_of("n");
  guessed.token.value = look().holders.at(0).id + std::string(20, '0');
  guessed.by_token = true;
  const auto confirmed = contend(*store_, guessed)->confirm(soon(), {});
  ASSERT_TRUE(confirmed) << confirmed.error().what;
  EXPECT_FALSE(std::holds_alternative<Renewed>(*confirmed));
  const auto renewed = contend(*store_, guessed)->renew(soon(), {});
  ASSERT_TRUE(renewed) << renewed.error().what;
  EXPECT_FALSE(std::holds_alternative<Renewed>(*renewed));
  EXPECT_NE(*contend(*store_, guessed)->release(soon(), {}), Released::done);
  auto nested = contend(*store_, inside(guessed));
  EXPECT_TRUE(is_busy(*nested));
  EXPECT_EQ(look().occupancy, Occupancy::held);
}

TEST_P(ClaimConformance, ATokenCountsForNothingAfterTheRelease) {
  const Claim outer = claim_of("n");
  auto mine = contend(*store_, outer);
  ASSERT_TRUE(take(*mine));
  EXPECT_EQ(*mine->release(soon(), {}), Released::done);
  auto other = session();
  ASSERT_TRUE(take(*other));
  auto nested = contend(*store_, inside(outer));
  EXPECT_TRUE(is_busy(*nested));
  Claim elsewhere = inside(outer);
  elsewhere.lock = claim_of("another").lock;
  auto fresh = contend(*store_, elsewhere);
  const auto lease = take(*fresh);
  ASSERT_TRUE(lease);
  EXPECT_FALSE(lease->joined);
}

TEST_P(FullClaimConformance, ASharedAncestorCannotBecomeExclusive) {
  Claim outer = claim_of("n");
  outer.mode = Mode::shared;
  auto mine = contend(*store_, outer);
  ASSERT_TRUE(take(*mine));
  auto reader = contend(*store_, inside(outer, Mode::shared));
  auto queued = session();
  ASSERT_TRUE(is_busy(*queued, true));
  EXPECT_TRUE(take(*reader, seconds(1))) << "past a writer, who waits for our ancestor";
  auto writer = contend(*store_, inside(outer));
  const auto attempt = writer->attempt(true, soon(), {});
  ASSERT_FALSE(attempt) << "it would wait for itself";
  EXPECT_EQ(attempt.error().kind, ErrorKind::config);
}

TEST_P(ClaimConformance, ConfirmingExtendsNothing) {
  const Claim claim = claim_of("n");
  auto mine = contend(*store_, claim);
  const auto lease = take(*mine);
  ASSERT_TRUE(lease);
  // A server starts the lease at some moment during take(). The clock has to pass the tolerance before we
  // confirm, or else an extension would not show.
  const Instant taken = BootClock::now();
  const milliseconds tolerance(50);
  ASSERT_TRUE(eventually([&] { return BootClock::now() > taken + 2 * tolerance; }));
  for (int own = 0; own < 2; ++own) {
    auto fresh = contend(*store_, claim);
    const auto renewal = (own ? *mine : *fresh).confirm(soon(), {});
    ASSERT_TRUE(renewal) << renewal.error().what;
    const auto* renewed = std::get_if<Renewed>(&*renewal);
    ASSERT_NE(renewed, nullptr);
    if (store_->capabilities().leases) {
      EXPECT_LE(renewed->deadline, lease_deadline(taken, claim.ttl) + tolerance);
    }
  }
  auto stranger = session();
  const auto theirs = stranger->confirm(soon(), {});
  ASSERT_TRUE(theirs) << theirs.error().what;
  EXPECT_FALSE(std::holds_alternative<Renewed>(*theirs));
  EXPECT_EQ(*mine->release(soon(), {}), Released::done);
  const auto after = contend(*store_, claim)->confirm(soon(), {});
  ASSERT_TRUE(after) << after.error().what;
  EXPECT_FALSE(std::holds_alternative<Renewed>(*after));
}

TEST_P(ClaimConformance, ADetachedHoldNeedsNobodyAndEndsByItsToken) {
  Claim claim = claim_of("n");
  claim.detached = true;
  {
    auto mine = contend(*store_, claim);
    ASSERT_TRUE(take(*mine));
  }
  const LockState state = look();
  ASSERT_EQ(state.occupancy, Occupancy::held);
  ASSERT_EQ(state.holders.size(), 1U);
  EXPECT_EQ(state.holders[0].id, claim.token.id());
  ASSERT_TRUE(state.holders[0].expires_in);
  EXPECT_LE(*state.holders[0].expires_in, seconds(10));
  auto other = session();
  const auto attempt = other->attempt(false, soon(), {});
  ASSERT_TRUE(attempt) << attempt.error().what;
  ASSERT_TRUE(std::holds_alternative<Busy>(*attempt));
  EXPECT_FALSE(std::get<Busy>(*attempt).cooldown);
  ASSERT_TRUE(std::get<Busy>(*attempt).holder);
  EXPECT_EQ(std::get<Busy>(*attempt).holder->who.message, "message of n");

  auto fresh = contend(*store_, claim);
  claim.ttl = seconds(30);
  const auto renewal = contend(*store_, claim)->renew(soon(), {});
  ASSERT_TRUE(renewal && std::holds_alternative<Renewed>(*renewal));
  EXPECT_GT(std::get<Renewed>(*renewal).deadline, in(seconds(25)));
  EXPECT_GT(*look().holders.at(0).expires_in, seconds(25));
  ASSERT_TRUE(is_busy(*other, true));
  EXPECT_EQ(*fresh->release(soon(), {}), Released::done);
  EXPECT_TRUE(take(*other)) << "the waiter was woken";
  EXPECT_NE(*contend(*store_, claim)->release(soon(), {}), Released::done);
}

TEST_P(ClaimConformance, ADetachedHoldExpires) {
  Claim claim = claim_of("n", stretched(milliseconds(300)));
  claim.detached = true;
  const Instant asked = BootClock::now();  // the store counts from before we have its answer
  const auto lease = take(*contend(*store_, claim));
  ASSERT_TRUE(lease);
  auto other = session();
  const auto next = take(*other);
  ASSERT_TRUE(next);
  EXPECT_GE(next->acquired_at - asked, stretched(milliseconds(290)));
  EXPECT_LT(next->acquired_at - lease->acquired_at, stretched(seconds(2)));
}

TEST_P(ClaimConformance, AProcessLearnsThatItsHoldWasReleasedByTheToken) {
  const Claim claim = claim_of("n");
  auto mine = contend(*store_, claim);
  ASSERT_TRUE(take(*mine));
  std::thread script([&] {
    Claim known = claim;
    known.by_token = true;
    const auto released = contend(*store_, known)->release(in(seconds(5)), {});
    ASSERT_TRUE(released) << released.error().what;
    EXPECT_EQ(*released, Released::done);
  });
  std::optional<StopRequest> told;
  const Instant end = in(seconds(5));
  while (!told && BootClock::now() < end) {
    (void)mine->wait_for_change(in(milliseconds(100)), {});
    const auto renewal = mine->renew(soon(), {});
    ASSERT_TRUE(renewal) << renewal.error().what;
    if (const auto* renewed = std::get_if<Renewed>(&*renewal)) told = renewed->stop;
    if (const auto* gone = std::get_if<Gone>(&*renewal)) told = gone->removed;
  }
  (void)mine->release(soon(), {});
  script.join();
  ASSERT_TRUE(told);
  EXPECT_TRUE(told->released);
  EXPECT_EQ(look().occupancy, Occupancy::free);
}

INSTANTIATE_TEST_SUITE_P(Stores, FullClaimConformance,
                         testing::Values(k_local, k_host, k_redis, k_sentinel, k_cluster, k_tls, k_postgres,
                                         k_no_scripts),
                         by_place);
INSTANTIATE_TEST_SUITE_P(Stores, ClaimConformance,
                         testing::Values(k_local, k_host, k_redis, k_sentinel, k_cluster, k_tls, k_postgres,
                                         k_redlock, k_no_scripts),
                         by_place);

}  // namespace
}  // namespace klock::test
