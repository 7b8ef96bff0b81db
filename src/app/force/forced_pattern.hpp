// SPDX-License-Identifier: MIT
// The patterns of `klock force-release`. Each request has --store-timeout. Errors: the store's.
#pragma once

#include "app/context.hpp"
#include "proc/process_facts.hpp"

#include <set>
#include <vector>

namespace klock {

// Whether `argument` is a pattern: it has a `*`, and is the name of neither a job nor a lock that is taken.
Result<bool> is_forced_pattern(const Context& context, const std::string& argument,
                               const std::optional<std::string>& key);

// Decides which holds a pattern leaves alone. Reads /proc.
class SparedHolds {
 public:
  SparedHolds();

  // The reason, for a message; nullptr if a pattern ends this hold.
  const char* why_spared(const Holder& holder) const;

 private:
  std::vector<ProcessFacts> ancestors_;  // this process, then its ancestors
  std::set<std::string> ids_;            // of the tokens that those have
};

}  // namespace klock
