// SPDX-License-Identifier: MIT
#include "store/redis/client/idle_connections.hpp"

#include "util/threads/mutex.hpp"

#include <map>

namespace klock::redis {

struct IdleConnections::Shared {
  Mutex mutex;
  std::map<std::string, std::unique_ptr<Connection>> by_endpoint KLOCK_GUARDED_BY(mutex);
};

IdleConnections IdleConnections::make() {
  IdleConnections idle;
  idle.shared_ = std::make_shared<Shared>();
  return idle;
}

Io<std::unique_ptr<Connection>> IdleConnections::open(const RedisUrl& url, Login login, Instant deadline,
                                                      Interrupt interrupt) const {
  if (keeps()) {
    const Locked locked(shared_->mutex);
    auto connection = std::move(shared_->by_endpoint[describe_endpoint(url)]);
    if (connection && connection->reuse(login)) return connection;
  }
  return Connection::open(url, login, deadline, interrupt);
}

bool IdleConnections::has(const RedisUrl& url) const {
  if (!keeps()) return false;
  const Locked locked(shared_->mutex);
  return shared_->by_endpoint[describe_endpoint(url)] != nullptr;
}

void IdleConnections::give_back(std::unique_ptr<Connection> connection) const {
  if (!keeps() || !connection || connection->owes_reply() || connection->subscribed()) return;
  const Locked locked(shared_->mutex);
  shared_->by_endpoint[connection->endpoint()].swap(connection);
}

}  // namespace klock::redis
