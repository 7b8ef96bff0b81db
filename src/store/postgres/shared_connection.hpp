// SPDX-License-Identifier: MIT
// The one connection over which a process waits: for all its claims, and for the store's own requests.
#pragma once

#include "store/postgres/sql/database.hpp"

#include <map>
#include <memory>

namespace klock::postgres {

// One thread at a time may use it. Without users it is a plain connection, as a holder has one.
class SharedConnection {
 public:
  using User = const rules::Backend*;

  explicit SharedConnection(MadeTarget target)
      : target_(std::move(target)), database_(std::make_unique<Database>(target_)) {}

  Database& database() const { return *database_; }  // valid until hand_over()

  // A user joins before each look at its lock, and then needs the connection until it rests or leaves.
  void join(User user) { users_[user] = {}; }
  void rest(User user) { users_[user].is_resting = true; }
  void leave(User user);
  // Disconnects, unless a user needs the connection, or it is kept for the store's own requests.
  void close_if_unused();
  bool is_kept() const { return is_kept_; }
  void set_kept(bool is_kept);
  // Disconnects if there are users and all of them rest, even if the connection is kept.
  void close_if_all_rest();

  // A notification names no lock, so it wakes every user.
  Result<Wake> wait(User user, Instant until, Interrupt interrupt);

  // Gives the session to a user that has got its lock, and goes on with a new one. If the user has left, as a
  // holder beyond the budget does, the session is closed, even if it was kept.
  std::shared_ptr<SharedConnection> hand_over(User user);

 private:
  struct Use {
    bool is_resting = false;
    bool is_woken = false;
  };

  bool is_needed() const;

  const MadeTarget target_;
  std::unique_ptr<Database> database_;
  std::map<User, Use> users_;
  bool is_kept_ = false;
};

}  // namespace klock::postgres
