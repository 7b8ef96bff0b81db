// SPDX-License-Identifier: MIT
#include "store/postgres/shared_connection.hpp"

#include <algorithm>

namespace klock::postgres {

void SharedConnection::leave(User user) {
  users_.erase(user);
  close_if_unused();
}

void SharedConnection::close_if_unused() {
  if (users_.empty()) database_->disconnect();
}

void SharedConnection::close_if_all_rest() {
  if (!users_.empty() && std::ranges::all_of(users_, [](const auto& one) { return one.second.is_resting; }))
    database_->disconnect();
}

Result<Wake> SharedConnection::wait(User user, Instant until, Interrupt interrupt) {
  if (const auto own = users_.find(user); own != users_.end() && std::exchange(own->second.is_woken, false))
    return Wake::changed;
  KLOCK_TRY(wake, database_->wait(until, interrupt));
  if (wake == Wake::changed)
    for (auto& [other, use] : users_) use.is_woken = other != user;
  return wake;
}

std::shared_ptr<SharedConnection> SharedConnection::hand_over(User user) {
  auto own = std::make_shared<SharedConnection>(target_);
  std::swap(own->database_, database_);
  users_.erase(user);
  has_handed_over_ = true;
  return own;
}

}  // namespace klock::postgres
