// SPDX-License-Identifier: MIT
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/client/route.hpp"

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

// Which of the 16384 slots a key lies in: CRC16 of its hash tag, see "Redis Cluster specification".
std::uint16_t slot_of(std::string_view key);

// Which server has which slots, as one of them says (CLUSTER SLOTS).
class SlotMap {
 public:
  // Pure. `asked`: the server that answers; its login is used for the others too. Invalid entries are
  // skipped.
  SlotMap(const Reply& slots, const RedisUrl& asked);

  // nullptr: nobody has the slot.
  const RedisUrl* master_of(std::uint16_t slot) const;
  // Each once.
  std::vector<RedisUrl> masters() const;
  const RedisUrl& told_by() const { return told_by_; }
  // Replicas too.
  const std::vector<RedisUrl>& servers() const { return servers_; }
  // Whether both have a server in common. By id and port: a host has many names, and a copy has the same id.
  bool overlaps(const SlotMap& other) const;
  // How many slots nobody has, and which masters have no replica.
  std::size_t unserved() const;
  std::vector<RedisUrl> alone() const;

 private:
  struct Range {
    std::uint16_t first;
    std::uint16_t last;
    RedisUrl master;
    std::size_t replicas;
  };
  RedisUrl told_by_;
  std::vector<Range> ranges_;
  std::vector<RedisUrl> servers_;
  std::set<std::string> ids_;
};

// Asks one server after another, each for 300 ms at most (600 with TLS), for the first answer. `except`: one
// that is not asked.
Io<SlotMap> ask_slots(const std::vector<RedisUrl>& servers, const RedisUrl* except, Instant deadline,
                      Interrupt interrupt);

// The route to the master of a slot. We can start at any server: if it does not have the slot it names the
// one that does (MOVED), or that may have it during a move (ASK: for the next request only). If that master
// is gone, the others are asked who has the slot now; a replica takes over after the cluster-node-timeout. A
// master that is cut off from the majority accepts requests for that long, and these writes are lost.
class ClusterRoute final : public Route {
 public:
  ClusterRoute(const ClusterUrl& url, std::uint16_t slot) : known_(url.nodes), slot_(slot) {}

  // Further fault: later (the slot's master is unreachable; a failover may be in progress).
  Io<std::unique_ptr<Connection>> open(Instant deadline, Interrupt interrupt) override;
  bool may_change() const override { return true; }
  bool splits_keys() const override { return true; }
  bool is_current(Instant, Interrupt) override { return !for_once_; }
  bool leads_elsewhere(const Fault& fault, Instant deadline, Interrupt interrupt) override;
  bool redirect(const Fault& fault) override;

 private:
  Io<std::unique_ptr<Connection>> open_any(Instant deadline, Interrupt interrupt);
  bool find_owner(Instant deadline, Interrupt interrupt);
  void learn(const std::vector<RedisUrl>& servers);

  std::vector<RedisUrl> known_;  // the last one that worked comes first
  const std::uint16_t slot_;
  std::optional<RedisUrl> owner_;  // of the slot, as far as we know
  std::optional<RedisUrl> asked_;  // where the next request goes
  std::optional<RedisUrl> last_;   // the server that was opened last
  bool for_once_ = false;          // `last_` was opened for one request only
};

// A danger if some of `hosts` belong to another Cluster than that of `slots`, or to none. Asks each as
// ask_slots() does; one that is silent or knows of no slots gives no locks, and is passed over.
std::optional<Finding> find_strangers(const std::vector<RedisUrl>& hosts, const SlotMap& slots,
                                      Instant deadline, Interrupt interrupt);

// Pure.
Finding judge_slots(const SlotMap& slots);

}  // namespace klock::redis
