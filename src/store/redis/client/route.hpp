// SPDX-License-Identifier: MIT
// How a client finds the Redis server that is in charge: directly, through Sentinels, or in a Cluster.
#pragma once

#include "config/url/store_url.hpp"
#include "store/redis/client/idle_connections.hpp"

#include <memory>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace klock::redis {

// The servers that one store consists of, as configured.
using Topology = std::variant<RedisUrl, SentinelUrl, ClusterUrl>;

// For messages: the URL without any secret.
std::string describe(const Topology& topology);

// The way to the server that is in charge. Each client has its own; one thread at a time.
class Route {
 public:
  virtual ~Route() = default;

  // Opens a connection to the server that is in charge now. Faults: those of Connection::open(), or the
  // reason why that server cannot be found.
  virtual Io<std::unique_ptr<Connection>> open(Instant deadline, Interrupt interrupt) = 0;

  // Whether another server may ever take over, as with Sentinels and in a Cluster.
  virtual bool may_change() const { return false; }

  // Whether the server that open() led to is still in charge, as far as we know. Call it before sending: a
  // replaced server may not know that it was replaced.
  virtual bool is_current(Instant /*deadline*/, Interrupt) { return true; }

  // Call it after a fault of the server that open() led to. Returns whether another server may be in charge
  // by now, so that another open() is worth while. The failed request may have had its effect all the same.
  virtual bool leads_elsewhere(const Fault&, Instant /*deadline*/, Interrupt) { return false; }

  // Call it after an answer that names another server (Cause::moved or Cause::ask). Returns whether open()
  // now leads to that server. The redirected request has had no effect.
  virtual bool redirect(const Fault&) { return false; }

  // Whether all keys of a request must be in one slot, so that the index, the log and the statistics need a
  // request apart from the lock's keys.
  virtual bool splits_keys() const { return false; }

  // How long to wait for a silent server before asking leads_elsewhere(), given that `left` remains until the
  // deadline. It is all of `left` if no other server can take over.
  Duration patience(Duration left) const;

  // Call it after open() has failed. open() gives each server only a moment, which may be too short to look
  // up its name; this call waits for those lookups until `deadline`. Returns true if open() may succeed now.
  bool look_up_unreached(Instant deadline, Interrupt interrupt);

 protected:
  // open() calls this with the servers that it could not reach, for look_up_unreached().
  void record_unreached(std::vector<RedisUrl> servers) { unreached_ = std::move(servers); }

 private:
  std::vector<RedisUrl> unreached_;
};

// On a Cluster the route leads to the master of the slot of `key`. Elsewhere `key` does not matter.
std::unique_ptr<Route> make_route(const Topology& topology, std::string_view key,
                                  const IdleConnections& idle);

}  // namespace klock::redis
