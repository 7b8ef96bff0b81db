// SPDX-License-Identifier: MIT
// Sequences that are too rare for the short run of the simulation to meet for sure.
#include "store/rules/rules.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace klock::rules {
namespace {

using namespace std::chrono_literals;

class RulesOfALock : public testing::Test {
 protected:
  RulesOfALock() { record.now = 1000s; }

  static Caller caller_with(const char* token, Mode mode = Mode::exclusive) {
    Claim claim;
    claim.token.value = token;
    claim.mode = mode;
    claim.slots = mode == Mode::slots ? 1 : 0;
    claim.ttl = 10s;
    claim.reclaim = true;
    return Caller(claim);
  }

  void erase(const std::string& id) {
    std::erase_if(record.entries, [&](const Entry& entry) { return entry.id == id; });
  }

  template <class Reply>
  Decision<Reply> write(Caller& caller, Decision<Reply> decision) {
    caller.memory = decision.memory;
    if (!decision.change.header) return decision;
    ++record.version;
    record.header = *decision.change.header;
    for (const Change::Seen& seen : decision.change.replaced) erase(seen.id);
    record.entries.insert(record.entries.end(), decision.change.put.begin(), decision.change.put.end());
    return decision;
  }

  bool takes(Caller& caller) {
    return std::holds_alternative<Lease>(*write(caller, attempt(record, caller, true)).reply);
  }
  bool renews(Caller& caller) {
    return std::holds_alternative<Renewed>(write(caller, renew(record, caller, Hold::Extend::yes)).reply);
  }
  Change releases(Caller& caller, bool in_doubt = false) {
    return write(caller, release(record, caller, {EventKind::released}, in_doubt)).change;
  }

  Record record;
};

TEST_F(RulesOfALock, ARenewalChangesTheExpiryAlsoAfterTheClockHasSteppedBack) {
  Caller holder = caller_with("holder");
  ASSERT_TRUE(takes(holder));
  record.now -= 1min;
  const Change change = renew(record, holder, Hold::Extend::yes).change;
  ASSERT_TRUE(change.extended);
  EXPECT_GT(change.extended->expires, record.entries.at(0).expires);
}

TEST_F(RulesOfALock, AReclaimSparesTheNewerHoldOnAStandbyWhoseClockIsBehind) {
  Caller old = caller_with("old");
  Caller rival = caller_with("rival");
  ASSERT_TRUE(takes(old) && renews(old));
  record = {};
  record.received = record.sent += 2s;
  record.now = 1002s - 10s;
  ASSERT_TRUE(takes(rival));
  EXPECT_FALSE(renews(old));
  EXPECT_TRUE(renews(rival));
}

TEST_F(RulesOfALock, OnlyARealExtensionGivesAHolderMoreThanItsTtl) {
  Caller holder = caller_with("holder");
  ASSERT_TRUE(takes(holder));
  const auto renewed_for = [&] {
    return std::get<Renewed>(write(holder, renew(record, holder, Hold::Extend::yes)).reply).deadline -
           record.sent;
  };
  record.now -= 1min;
  EXPECT_LE(renewed_for(), 10s);
  record.entries.at(0).expires = record.now + 1h;
  EXPECT_GT(renewed_for(), 59min);
  EXPECT_GT(renewed_for(), 59min);
}

TEST_F(RulesOfALock, ASleepingWaiterSparesASlowServerForHoldersThatHaveToLogIn) {
  for (std::size_t i = 0; i < 2 + k_awake_waiters; ++i) {
    Caller other = caller_with(std::to_string(i).c_str(), i < 2 ? Mode::shared : Mode::exclusive);
    ASSERT_EQ(takes(other), i < 2);
  }
  const auto pause_with = [this](std::size_t kept_connections, Duration look) {
    Caller waiter = caller_with("waiter");
    waiter.kept_connections = kept_connections;
    record.received = record.sent + look;
    return std::get<Busy>(*attempt(record, waiter, true).reply).retry_at - record.sent;
  };
  EXPECT_EQ(pause_with(1, 10ms), 1600ms);
  EXPECT_EQ(pause_with(2, 1s), 1600ms);
  EXPECT_EQ(pause_with(1, 1s), 4800ms);
}

TEST_F(RulesOfALock, AReleaseLeavesNoCooldownAfterTheClockHasSteppedBack) {
  Caller holder = caller_with("holder");
  ASSERT_TRUE(takes(holder));
  record.now -= 1min;
  releases(holder);
  EXPECT_TRUE(record.entries.empty());
}

TEST_F(RulesOfALock, ADeadWaitersTurnEndsAlsoAfterTheClockHasSteppedBack) {
  Caller holder = caller_with("holder");
  Caller dead = caller_with("dead");
  Caller newcomer = caller_with("newcomer");
  record.header.freed = record.now + 1h;
  ASSERT_TRUE(takes(holder) && !takes(dead));
  releases(holder);
  record.now += 2s;
  EXPECT_TRUE(takes(newcomer));
}

TEST_F(RulesOfALock, ANewcomerThatHasYieldedKeepsThePlaceOfItsFirstLook) {
  Caller holder = caller_with("holder");
  Caller earlier = caller_with("earlier");
  Caller later = caller_with("later");
  ASSERT_TRUE(takes(holder));
  earlier.ticket = record.now;
  record.now += 500ms;
  ASSERT_FALSE(takes(later));

  Caller limited = earlier;
  limited.claim.max_waiters = 1;
  EXPECT_TRUE(std::get<Busy>(*attempt(record, limited, true).reply).full);

  ASSERT_FALSE(takes(earlier));
  releases(holder);
  EXPECT_FALSE(takes(later));
  EXPECT_TRUE(takes(earlier));
}

TEST_F(RulesOfALock, AWaiterLeavesTimeToAHolderWhoseLeaseABackupHasShortened) {
  for (const Time age : {9s, 15s}) {
    record.entries.clear();
    Caller holder = caller_with("holder");
    Caller waiter = caller_with("waiter");
    ASSERT_TRUE(takes(holder) && !takes(waiter));
    // The record stays as the backup has it, and only the processes remember their later requests.
    record.now += age;
    holder.memory.own->expires += age;
    waiter.memory.own->expires += age;
    waiter.memory.first_expiry += age;
    EXPECT_FALSE(takes(waiter));
    record.now += 2s;
    record.received = record.sent += 2s;
    EXPECT_FALSE(takes(waiter));
    EXPECT_TRUE(renews(holder));
  }
}

TEST_F(RulesOfALock, AWaiterLeavesTimeToAHolderThatWasStillWaitingInTheBackup) {
  Caller first = caller_with("first");
  Caller holder = caller_with("holder");
  Caller waiter = caller_with("waiter");
  ASSERT_TRUE(takes(first) && !takes(holder) && !takes(waiter));
  releases(first);
  const Record backup = record;
  ASSERT_TRUE(takes(holder) && !takes(waiter));
  record = backup;
  record.now += 3s;
  EXPECT_FALSE(takes(waiter));
  EXPECT_TRUE(renews(holder));
}

TEST_F(RulesOfALock, AHoldThatComesBackBesideALaterOneIsLost) {
  Caller older = caller_with("older");
  Caller newer = caller_with("newer");
  ASSERT_TRUE(takes(older));
  const Entry dumped = record.entries.at(0);
  erase(older.id);
  ASSERT_TRUE(takes(newer));
  record.entries.push_back(dumped);
  EXPECT_TRUE(renews(newer));
  EXPECT_FALSE(renews(older));
}

TEST_F(RulesOfALock, TwoDeletedHoldsDoNotReclaimOneSlot) {
  Caller older = caller_with("older", Mode::slots);
  Caller newer = caller_with("newer", Mode::slots);
  ASSERT_TRUE(takes(older));
  erase(older.id);
  ASSERT_TRUE(takes(newer));
  erase(newer.id);
  EXPECT_FALSE(renews(older));
  EXPECT_TRUE(renews(newer));
}

TEST_F(RulesOfALock, ASlotIsReclaimedOnlyIfOthersHaveNotHadAllSlotsMeanwhile) {
  for (const std::size_t slots : {1U, 2U}) {
    Caller lost = caller_with("lost", Mode::slots);
    Caller other = caller_with("other", Mode::slots);
    lost.claim.slots = other.claim.slots = slots;
    const Record backup = record;
    ASSERT_TRUE(takes(lost));
    record = backup;
    record.now += 1s;
    ASSERT_TRUE(takes(other));
    releases(other);
    EXPECT_EQ(renews(lost), slots == 2) << slots;
  }
}

TEST_F(RulesOfALock, ARepeatedReleaseLogsTheEndOfALeaseThatHasExpired) {
  Caller holder = caller_with("holder");
  ASSERT_TRUE(takes(holder));
  record.now += 11s;
  const Change change = releases(holder, true);
  ASSERT_EQ(change.events.size(), 1U);
  EXPECT_EQ(change.events[0].kind, EventKind::lost);
}

TEST_F(RulesOfALock, ACooldownIsDurableAlsoIfItsReleaseWakesAWaiter) {
  Caller reader = caller_with("reader", Mode::shared);
  Caller dead = caller_with("dead", Mode::slots);
  Caller waiter = caller_with("waiter", Mode::slots);
  reader.claim.min_hold = 1h;
  reader.started = true;
  dead.claim.ttl = 1s;
  ASSERT_TRUE(takes(reader) && takes(dead) && !takes(waiter));
  record.now += 1s;
  const Change change = releases(reader);
  EXPECT_EQ(change.wake, std::vector{waiter.id});
  EXPECT_TRUE(change.durable);
}

TEST_F(RulesOfALock, AKeeperDoesNotReclaimAHoldThatItsScriptHasReleased) {
  Caller keeper = caller_with("script");
  keeper.claim.for_script = true;
  Caller script = keeper;
  script.claim.by_token = true;
  Caller nested = caller_with("nested");
  nested.claim.ancestors = {keeper.claim.token};
  ASSERT_TRUE(takes(keeper) && takes(nested));
  releases(script);
  releases(nested);
  const auto renewal = renew(record, keeper, Hold::Extend::yes);
  ASSERT_TRUE(std::holds_alternative<Gone>(renewal.reply));
  EXPECT_TRUE(std::get<Gone>(renewal.reply).removed.value_or(StopRequest()).released);
  EXPECT_TRUE(renewal.change.events.empty());
}

}  // namespace
}  // namespace klock::rules
