// SPDX-License-Identifier: MIT
// Lets the threads of a call of `klock each` take turns at its store, and so at its one connection.
#pragma once

#include "app/context.hpp"

#include <mutex>

namespace klock {

struct StoreAccess {
  std::mutex store;
  std::mutex line;                             // its owner is next, or a busy thread could take all turns
  Duration longest_request = Duration::max();  // a request that hangs keeps the leases from being renewed
};

// Blocks until no other thread has its turn. Never wait for a file during a turn.
class StoreTurn {
 public:
  StoreTurn(StoreAccess& access, const Context& context)
      : time_(std::min(context.settings.store_timeout.value, access.longest_request)) {
    const std::lock_guard in_line(access.line);
    turn_ = std::unique_lock(access.store);
  }

  Instant deadline() const { return BootClock::now() + time_; }  // for a request that is sent now

 private:
  const Duration time_;
  std::unique_lock<std::mutex> turn_;
};

}  // namespace klock
