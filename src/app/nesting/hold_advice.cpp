// SPDX-License-Identifier: MIT
#include "app/nesting/hold_advice.hpp"

#include "holder/holding_ancestor.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {

HoldAdvice advise_without_token(const Context& context, const HoldingRequest& request, const LockName& lock) {
  const std::string force = "to end somebody else's hold: " +
                            context.command("force-release", lock_arguments(request.name, request.key));
  const Instant deadline = std::min(context.deadline(), BootClock::now() + std::chrono::seconds(2));
  const auto state = context.store->inspect(lock, deadline, {});
  if (!state || state->occupancy != Occupancy::held || state->holders.empty()) return {{}, force};
  const std::vector<Holder>& holders = state->holders;
  std::vector<ProcessFacts> ancestors = ancestor_processes();
  ancestors.insert(ancestors.begin(), facts_of(getpid()).value_or(ProcessFacts{}));
  // If our own shell holds the lock, say that any other end of the hold stops that shell.
  for (const Holder& holder : holders)
    if (const auto own = holding_ancestor(holder, ancestors); own && own->keeper != 0)
      return {"this shell or its caller", "without its token, the hold ends only with that shell; kill " +
                                              std::to_string(own->keeper) + " ends both"};
  return {describe_holder(holders.front()), force};
}

}  // namespace klock
