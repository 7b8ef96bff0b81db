// SPDX-License-Identifier: MIT
#include "store/postgres/shared_connection.hpp"

#include <algorithm>

namespace klock::postgres {

void SharedConnection::leave(User user) {
  users_.erase(user);
  close_if_unused();
}

bool SharedConnection::is_needed() const {
  return std::ranges::any_of(users_, [](const auto& one) { return !one.second.is_resting; });
}

void SharedConnection::close_if_unused() {
  if (!is_kept_ && !is_needed()) database_->disconnect();
}

void SharedConnection::set_kept(bool is_kept) {
  is_kept_ = is_kept;
  close_if_unused();
}

void SharedConnection::close_if_all_rest() {
  if (!users_.empty() && !is_needed()) database_->disconnect();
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
  if (users_.erase(user) == 0) own->database_->disconnect();
  return own;
}

}  // namespace klock::postgres
