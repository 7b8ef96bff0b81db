// SPDX-License-Identifier: MIT
// What the users of a host share. Here a directory stands for a user;
// tests/e2e/local_store/test_cross_user_locks.py has real ones.
#include "store/local/cross_user/cross_user_lock.hpp"

#include "lease/stored_json.hpp"
#include "proc/procfs.hpp"
#include "store/local/cross_user/holder_tags.hpp"
#include "store/local/cross_user/reservation_links.hpp"
#include "store/local/lockfile/records.hpp"
#include "support/local_fixture.hpp"
#include "util/files/byte_locks.hpp"
#include "util/text/digest.hpp"

#include <atomic>
#include <filesystem>
#include <random>
#include <thread>
#include <tuple>

namespace klock::test {
namespace {

class CrossUserLockTest : public testing::Test {
 protected:
  void SetUp() override { ASSERT_NE(mkdtemp(directory_.data()), nullptr); }
  void TearDown() override { std::filesystem::remove_all(directory_); }

  CrossUserLock lock() const { return {directory_, "x.lock"}; }
  Fd file() const { return open_cross_user_file(AT_FDCWD, directory_ + "/x.lock", Want::make); }

  static PublicHold public_hold(std::uint64_t fence, Mode mode = Mode::exclusive) {
    const Token token{sha1_hex(std::to_string(fence))};
    return {.id = token.id(), .mode = mode, .slots = mode == Mode::slots ? 2U : 0U, .fence = fence};
  }

  // Takes the lock if it can, and leaves it to one who joins. `count` hears of the start (1) and the end
  // (-1).
  void visit(const PublicHold& me, const std::function<void(int)>& count) const {
    CrossUserLock holder = lock();
    CrossUserLock joiner = lock();
    if (!holder.take(me).value()) return holder.leave();
    count(1);
    EXPECT_TRUE(joiner.enter(as_temporary_joiner(me)).value());
    holder.leave();
    CrossUserLock last = lock();
    EXPECT_TRUE(last.enter(as_temporary_joiner(me)).value());
    joiner.leave();
    std::this_thread::yield();
    EXPECT_FALSE(last.has_vanished());
    count(-1);
    last.leave();
  }

  std::string directory_ = testing::TempDir() + "klock-common-XXXXXX";
};

TEST_F(CrossUserLockTest, HolderTagsAreReadAsTheyWereWritten) {
  const auto facts = [](const PublicHold& one) {
    return std::tuple(one.id, one.mode, one.slot, one.slots, one.fence, one.uid, one.pid, one.pid_namespace,
                      one.joined);
  };
  std::mt19937_64 random(14);
  std::vector<Fd> files;
  std::vector<PublicHold> shown;
  for (int i = 0; i < 100; ++i) {
    PublicHold& one = shown.emplace_back(public_hold(random() >> 11, static_cast<Mode>(i % 3)));
    if (one.mode == Mode::slots) one.slot = i == 2 ? k_most_slots - 1 : random() % k_most_slots;
    one.uid = i % 5 == 0 ? 0 : static_cast<uid_t>(random());
    one.pid = static_cast<pid_t>(random() % (1 << 22));
    one.pid_namespace = static_cast<std::uint32_t>(random());
    one.joined = i % 2 == 0;
    ASSERT_EQ(put_holder_tag(files.emplace_back(file()).get(), one), 0);
  }
  const std::vector<PublicHold> found = all_holder_tags(file().get());
  EXPECT_TRUE(
      std::is_permutation(shown.begin(), shown.end(), found.begin(), found.end(),
                          [&](const PublicHold& a, const PublicHold& b) { return facts(a) == facts(b); }));
  files.clear();
  EXPECT_TRUE(all_holder_tags(file().get()).empty());
}

TEST_F(CrossUserLockTest, ADamagedLinkIsNoReservationOrASaneOne) {
  CrossUserLock first = lock();
  ASSERT_TRUE(first.take(public_hold(1, Mode::slots)).value());
  ASSERT_TRUE(first.reserve(public_hold(1).id, BootClock::now() + std::chrono::hours(1), false));
  first.leave();
  const std::string link = directory_ + "/x.held";
  const std::string sound = std::filesystem::read_symlink(link);
  std::mt19937 random(14);
  int believed = 0;
  for (int i = 0; i < 1000; ++i) {
    std::string text = sound;
    text.replace(random() % text.size(), random() % 3, random() % 8, "9-/\"{\xff"[random() % 6]);
    std::filesystem::remove(link);
    std::filesystem::create_symlink(text, link);
    const auto found = lock().public_holds().value();
    for (const PublicHold& one : found) {
      ++believed;
      EXPECT_TRUE(one.slot < k_most_slots && one.id.find('/') == std::string::npos) << text;
      EXPECT_LE(*one.until - BootClock::now(), k_longest_reservation) << text;
    }
  }
  EXPECT_GT(believed, 0);
  EXPECT_LT(believed, 1000);
}

TEST_F(CrossUserLockTest, WithoutABootIdAStartInTheFutureIsOfAnEarlierBoot) {
  const auto is_believed = [&](const std::string& boot, Duration begins_in) {
    const Instant since = BootClock::now() + begins_in;
    JsonWriter json;
    json.add("id", public_hold(1).id);
    json.add("since_ns", since.time_since_epoch().count());
    json.add("until_ns", (since + std::chrono::hours(1)).time_since_epoch().count());
    json.add("boot_id", boot);
    std::filesystem::remove(directory_ + "/x.held");
    std::filesystem::create_symlink(json.text(), directory_ + "/x.held");
    return !ReservationLinks(open_cross_user_directory(AT_FDCWD, directory_, Want::existing), "x")
                .read()
                .empty();
  };
  EXPECT_TRUE(is_believed("", Duration::zero()));
  EXPECT_FALSE(is_believed("", std::chrono::hours(1)));
  EXPECT_FALSE(is_believed("another", Duration::zero()));
  EXPECT_TRUE(is_believed(boot_id(), std::chrono::hours(1)));
}

TEST(BootOfAHold, AnotherBootIdCountsOnlyIfBothClocksFitThisBoot) {
  const Instant now = BootClock::now();
  const std::int64_t uptime_ms = std::chrono::floor<Milliseconds>(now.time_since_epoch()).count();
  EXPECT_TRUE(may_be_this_boot("another", now, wall_ms()));
  EXPECT_FALSE(may_be_this_boot("another", now, wall_ms() - uptime_ms - 10'000));
  EXPECT_FALSE(may_be_this_boot("another", now + std::chrono::hours(1), wall_ms()));
}

TEST_F(CrossUserLockTest, AnotherProgramsByteLockHidesNoHolderBesideIt) {
  const Fd foreign = file();
  ASSERT_EQ(try_lock_bytes(foreign.get(), {0, 100}, ByteLock::shared), 0);
  const Fd holder = file();
  ASSERT_EQ(put_holder_tag(holder.get(), public_hold(7)), 0);
  const auto tags = all_holder_tags(file().get());
  ASSERT_EQ(tags.size(), 1U);
  EXPECT_EQ(tags[0].fence, 7U);
  EXPECT_TRUE(any_holder_tag(file().get(), Mode::exclusive));
}

TEST_F(CrossUserLockTest, AnUnconfirmedTagOfTheSameHoldLetsNobodyPastARival) {
  CrossUserLock rival = lock();
  ASSERT_TRUE(rival.take(public_hold(2)).value());
  const Fd trying = file();
  ASSERT_EQ(put_holder_tag(trying.get(), as_temporary_joiner(public_hold(1))), 0);
  EXPECT_FALSE(lock().enter(as_temporary_joiner(public_hold(1))).value());
}

TEST_F(CrossUserLockTest, NobodyIsAdmittedBesideAConflictingHold) {
  constexpr std::uint64_t k_holds = 1500;
  std::array<std::atomic<int>, 3> inside{};  // by mode
  std::atomic<std::uint64_t> fences{0};
  std::atomic<std::uint64_t> holds{0};
  const auto contend = [&] {
    while (holds < k_holds) {
      const std::uint64_t fence = ++fences;
      visit(public_hold(fence, static_cast<Mode>(fence % 3)), [&](int step) {
        if (step > 0) {
          ++inside[fence % 3];
          ++holds;
        }
        EXPECT_EQ(inside[0], fence % 3 == 0 ? 1 : 0);
        EXPECT_LE(inside[2], 2);
        if (step < 0) --inside[fence % 3];
      });
      std::this_thread::yield();
    }
  };
  std::array<std::thread, 4> users;
  for (std::thread& user : users) user = std::thread(contend);
  for (std::thread& user : users) user.join();
  lock().tidy();
  EXPECT_TRUE(std::filesystem::is_empty(directory_));
}

}  // namespace
}  // namespace klock::test
