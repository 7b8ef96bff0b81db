// SPDX-License-Identifier: MIT
#pragma once

#include "config/url/store_url.hpp"
#include "store/redis/wire/connection.hpp"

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

  // A new connection to the server that is in charge now. Faults: those of Connection::open(), or the reason
  // why that server is unknown.
  virtual Io<std::unique_ptr<Connection>> open(Instant deadline, Interrupt interrupt) = 0;

  // Whether another server may take over, so that we must look it up again.
  virtual bool may_change() const { return false; }

  // Whether the server that open() led to is still in charge, as far as we know. Call it before sending: a
  // replaced server may not know that it was replaced.
  virtual bool is_current(Instant /*deadline*/, Interrupt) { return true; }

  // After a fault of the server that open() led to: whether another one may be in charge by now, so that it
  // is worth while to open() again. What was sent may have been done all the same.
  virtual bool leads_elsewhere(const Fault&, Instant /*deadline*/, Interrupt) { return false; }

  // After an answer that names another server (Cause::moved, ask): whether open() leads there now. Nothing
  // was done.
  virtual bool redirect(const Fault&) { return false; }

  // Whether all keys of a request must be in one slot, so that the keys of the prefix need a separate
  // request.
  virtual bool splits_keys() const { return false; }

  // How much of the time `left` a server may stay silent before leads_elsewhere() is called.
  Duration patience(Duration left) const;

  // After open() has failed: gives the names of the servers that it could not reach until `deadline` for
  // their lookup. True: open() may succeed now.
  bool look_up_unreached(Instant deadline, Interrupt interrupt);

 protected:
  // For open(), with servers that had only a moment each.
  void note_unreached(std::vector<RedisUrl> servers) { unreached_ = std::move(servers); }

 private:
  std::vector<RedisUrl> unreached_;
};

// `key`: what it is for; on a Cluster it decides which server is in charge.
std::unique_ptr<Route> make_route(const Topology& topology, std::string_view key);

}  // namespace klock::redis
