// SPDX-License-Identifier: MIT
#include "store/rules/driver/transaction.hpp"

#include <gtest/gtest.h>

namespace klock::rules {
namespace {

// A lock that so many clients want that some other client always has the priority.
class CrowdedBackend final : public Backend {
 public:
  Result<Record> read(const Query& /*query*/, Limits /*limits*/) override {
    Record record;
    ++reads;
    record.version = is_stuck ? 1 : reads;
    record.priority_until = Milliseconds(1);
    record.sent = record.received = BootClock::now();
    return record;
  }
  Result<WriteReply> write(const std::string& /*key*/, const Record& /*read*/, const Change& /*change*/,
                           Limits /*limits*/) override {
    return WriteReply{Written::done};
  }
  Result<std::uint64_t> claim_priority(const std::string& /*key*/, Time /*time*/,
                                       Limits /*limits*/) override {
    return 0U;
  }
  void listen_for(const std::string& /*id*/) override {}
  bool can_listen() const override { return false; }
  bool is_listening() const override { return false; }
  Result<Wake> wait(Instant /*until*/, Interrupt /*interrupt*/) override { return Wake::timeout; }
  void disconnect() override {}
  std::size_t kept_connections() const override { return 1; }
  bool is_crowded(Limits /*limits*/) override { return true; }
  bool is_crowded_by_holders(Limits /*limits*/) override { return false; }
  void finish(Limits /*limits*/) override {}

  std::uint64_t reads = 0;
  bool is_stuck = false;  // the first priority never ends
};

TEST(Transaction, AnUrgentChangeYieldsToOnePriorityOnly) {
  for (const bool is_urgent : {true, false}) {
    constexpr std::uint64_t k_most_reads = 5;
    CrowdedBackend backend;
    const auto decide = [&](const Record& record) {
      Change change;
      if (record.version < k_most_reads) change.header = record.header;
      return change;
    };
    Tries tries;
    EXPECT_TRUE(transact(backend, {.key = "k", .is_urgent = is_urgent}, decide, {k_never}, tries));
    EXPECT_EQ(backend.reads, is_urgent ? 2 : k_most_reads);
  }
}

TEST(Transaction, AnUrgentChangeDoesNotWaitOutAnUnusedPriority) {
  CrowdedBackend backend;
  backend.is_stuck = true;
  const Instant limit = BootClock::now() + std::chrono::seconds(10);
  const auto decide = [&](const Record& record) {
    Change change;
    if (record.received < limit) change.header = record.header;
    return change;
  };
  Tries tries;
  EXPECT_TRUE(transact(backend, {.key = "k", .is_urgent = true}, decide, {k_never}, tries));
  EXPECT_LT(BootClock::now(), limit);
}

}  // namespace
}  // namespace klock::rules
