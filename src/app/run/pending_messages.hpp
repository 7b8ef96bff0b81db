// SPDX-License-Identifier: MIT
// Messages that wait for room in stderr. A full pipe, as that of a stalled logger, must not keep an event
// loop from stopping a command.
#pragma once

#include "app/context.hpp"

#include <poll.h>
#include <unistd.h>

#include <array>
#include <deque>

namespace klock {

class PendingMessages {
 public:
  // Beyond `most` messages, the oldest is dropped.
  PendingMessages(const Context& context, std::size_t most) : context_(context), most_(most) {}

  // Like Context::tell(), but does not block.
  void tell(const std::string& name, const std::string& what, const std::string& hint = {}) {
    if (untold_.size() == most_) untold_.pop_front();
    untold_.push_back({name, what, hint});
    flush();
  }
  void flush(bool may_block = false) {
    for (pollfd errors = wanted(); !empty() && (may_block || poll(&errors, 1, 0) != 0); untold_.pop_front())
      std::apply([this](const auto&... parts) { context_.tell(parts...); }, untold_.front());
  }
  bool empty() const { return untold_.empty(); }
  pollfd wanted() const {
    return {empty() ? -1 : STDERR_FILENO, POLLOUT, 0};
  }  // ready when flush() can print

 private:
  const Context& context_;
  const std::size_t most_;
  std::deque<std::array<std::string, 3>> untold_;
};

}  // namespace klock
