// SPDX-License-Identifier: MIT
// Turns calls of one script for different locks into one call of scripts/many.lua, which costs the link and
// the server much less. A Cluster cannot take that call, as its keys lie in different slots.
#pragma once

#include "store/redis/client/client.hpp"

#include <deque>

namespace klock::redis {

class MergedCalls {
 public:
  // `calls` must outlive this object. Precondition: they are the front_to_merge() of some calls.
  explicit MergedCalls(std::span<const ScriptCall* const> calls);
  MergedCalls(const MergedCalls&) = delete;
  MergedCalls& operator=(const MergedCalls&) = delete;

  const ScriptCall& call() const { return call_; }
  // Appends the answer to each of the calls, from the `answer` to call().
  void split(Io<Reply> answer, std::vector<Io<Reply>>& answers) const;

 private:
  void add_number(std::size_t number) {
    call_.arguments.push_back(numbers_.emplace_back(std::to_string(number)));
  }

  const std::size_t count_;
  std::deque<std::string> numbers_;  // `call_` refers to them
  ScriptCall call_;
};

// The first of `calls`, and those after it that can be merged with it. Precondition: there is a call, and
// each script has Script::many.
std::span<const ScriptCall* const> front_to_merge(std::span<const ScriptCall* const> calls);

}  // namespace klock::redis
