// SPDX-License-Identifier: MIT
// Lets the threads of an invocation of `klock each` take turns at its store, and so at its one connection.
#pragma once

#include "app/context.hpp"
#include "jobs/request_size.hpp"

#include <mutex>

namespace klock {

struct StoreAccess {
  std::mutex store;
  std::mutex line;                                // its owner is next, or a busy thread could take all turns
  Duration longest_request = Duration::max();     // a request that hangs keeps the leases from being renewed
  RequestSize marks{256, 4096}, locks{64, 4096};  // for requests about those; only during a turn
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

// Calls `request` with one part of `all` after another and a deadline, each in a turn of its own, until a
// call fails. `size` is a member of `access`.
template <class Element, class Request>
Status in_parts(StoreAccess& access, RequestSize& size, const Context& context,
                const std::vector<Element>& all, Request request) {
  for (auto next = all.begin(); next != all.end();) {
    const StoreTurn turn(access, context);
    const auto end = next + std::min(all.end() - next, static_cast<std::ptrdiff_t>(size.get()));
    const auto first = std::exchange(next, end);
    const bool is_whole = end - first == std::ssize(all);  // a copy would lengthen the turn
    const std::vector<Element> copy(first, is_whole ? first : end);
    const std::vector<Element>& part = is_whole ? all : copy;
    const Instant begun = BootClock::now(), deadline = turn.deadline();
    const Status done = request(part, deadline);
    size.note(part.size(), BootClock::now() - begun, deadline - begun, !done);
    KLOCK_CHECK(done);
  }
  return {};
}

}  // namespace klock
