// SPDX-License-Identifier: MIT
// For an object that only one thread at a time may use: ends the process as soon as a second thread enters
// it, in every build. Two threads in one connection would take each other's answers.
#pragma once

#include "util/fatal.hpp"

#include <atomic>
#include <thread>

namespace klock {

class SoleUse {
 public:
  using Owner = std::atomic<std::thread::id>;  // a member of that object

  // Uses of one thread may be nested.
  explicit SoleUse(Owner& owner) : owner_(owner), before_(owner.exchange(std::this_thread::get_id())) {
    if (before_ != std::thread::id() && before_ != std::this_thread::get_id())
      fail_fatally("two threads use one connection");
  }
  ~SoleUse() { owner_ = before_; }
  SoleUse(const SoleUse&) = delete;
  SoleUse& operator=(const SoleUse&) = delete;

 private:
  Owner& owner_;
  const std::thread::id before_;
};

}  // namespace klock
