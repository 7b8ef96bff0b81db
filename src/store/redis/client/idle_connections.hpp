// SPDX-License-Identifier: MIT
// The connections that one request leaves for the next, at most one for each server.
#pragma once

#include "store/redis/wire/connection.hpp"

#include <memory>

namespace klock::redis {

// Copies share their connections, which close with the last copy. Any thread may use them.
class IdleConnections {
 public:
  IdleConnections() = default;  // keeps nothing
  static IdleConnections make();
  bool keeps() const { return shared_ != nullptr; }
  bool has(const RedisUrl& url) const;

  // Like Connection::open(), but takes the idle connection to that server if it is still open.
  Io<std::unique_ptr<Connection>> open(const RedisUrl& url, Login login, Instant deadline,
                                       Interrupt interrupt) const;
  // `connection` may be nullptr. It is closed if it owes a reply or has a subscription. Precondition: it has
  // no WATCH or transaction.
  void give_back(std::unique_ptr<Connection> connection) const;

 private:
  struct Shared;
  std::shared_ptr<Shared> shared_;
};

}  // namespace klock::redis
