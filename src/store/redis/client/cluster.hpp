// SPDX-License-Identifier: MIT
// Redis Cluster: which master has a key's slot, the route to that master, and the doctor's checks of a
// Cluster.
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

inline constexpr std::uint16_t k_slots = 16384;

// Which slot a key lies in: CRC16 of its hash tag, see "Redis Cluster specification".
std::uint16_t slot_of(std::string_view key);

// Which server has which slots, according to one server's answer to CLUSTER SLOTS.
class SlotMap {
 public:
  // `asked` is the server that gave the answer; its login is used for the other servers too. Invalid entries
  // are skipped. Does no I/O.
  SlotMap(const Reply& slots, const RedisUrl& asked);

  // Returns nullptr if no master has the slot.
  const RedisUrl* master_of(std::uint16_t slot) const;
  // All masters, without duplicates.
  std::vector<RedisUrl> masters() const;
  const RedisUrl& told_by() const { return told_by_; }
  // All servers, both masters and replicas.
  const std::vector<RedisUrl>& servers() const { return servers_; }
  // Whether the two maps have a server in common. Servers are compared by id and port, and not by host,
  // because a host may have many names. The id alone is not enough, as a copy of a server has the same id.
  bool overlaps(const SlotMap& other) const;
  // How many slots no master has.
  std::size_t unserved() const;
  // The masters that have no replica.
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

// Asks one server after another for its slot map, each for 300 ms at most (600 with TLS), and returns the
// first map that names any server, or else the last server's answer or fault. The server `except`, if given,
// is not asked.
Io<SlotMap> ask_slots(const std::vector<RedisUrl>& servers, const RedisUrl* except, Instant deadline,
                      Interrupt interrupt, const IdleConnections& idle = {});

// The route to the master of a slot. We can start at any server: if it does not have the slot, it names the
// server that does (MOVED), or the server that may have the key while the slot is being moved (ASK, valid for
// the next request only). If the slot's master is gone, the other servers are asked who has the slot now; a
// replica takes over after the cluster-node-timeout. A master that is cut off from the majority accepts
// requests until that timeout, and those writes are lost.
class ClusterRoute final : public Route {
 public:
  ClusterRoute(const ClusterUrl& url, std::uint16_t slot, const IdleConnections& idle)
      : known_(url.nodes), slot_(slot), idle_(idle) {}

  // Besides the faults of Route::open(), it returns Cause::later if the slot's master is unreachable, as a
  // failover may be in progress.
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

  std::vector<RedisUrl> known_;  // the servers that we know; the last that worked comes first
  const std::uint16_t slot_;
  const IdleConnections idle_;
  std::optional<RedisUrl> owner_;  // the master of the slot, as far as we know
  std::optional<RedisUrl> asked_;  // after ASK: the server for the next request only
  std::optional<RedisUrl> last_;   // the server that we last tried as the slot's master
  bool for_once_ = false;          // the last connection followed an ASK, and serves one request only
};

// Returns a finding of severity danger if some of `hosts` belong to another Cluster than that of `slots`, or
// to no Cluster. Asks each host as ask_slots() does. A host that is silent or knows of no slots is not
// reported, as no client can get a lock from it.
std::optional<Finding> find_strangers(const std::vector<RedisUrl>& hosts, const SlotMap& slots,
                                      Instant deadline, Interrupt interrupt);

// The doctor's finding on slots without a master, and on masters without a replica. Does no I/O.
Finding judge_slots(const SlotMap& slots);

}  // namespace klock::redis
