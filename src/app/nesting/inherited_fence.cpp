// SPDX-License-Identifier: MIT
#include "app/nesting/inherited_fence.hpp"

#include "app/nesting/lost_caller.hpp"
#include "holder/hold_label.hpp"

#include <algorithm>
#include <cstdlib>

namespace klock {
namespace {

// sudo and env -i drop all variables. A caller that has dropped only the tokens wants a run of our own.
std::vector<KnownToken> tokens_of_callers() {
  std::vector<KnownToken> tokens = known_tokens();
  if (!tokens.empty() || std::getenv("KLOCK_FENCE") != nullptr) return tokens;
  // Reading the ancestors takes a tenth of a millisecond, which a run with a usual environment should not
  // pay.
  const bool may_be_reset = std::getenv("SUDO_USER") != nullptr || std::getenv("HOME") == nullptr;
  return may_be_reset ? parse_tokens(values_among_ancestors("KLOCK_HELD")) : tokens;
}

}  // namespace

std::uint64_t fence_for_command(const Context& context, const Claim& claim,
                                const std::optional<std::string>& key, const Lease& lease) {
  if (!context.store->capabilities().leases) return lease.fence;
  const std::vector<KnownToken> tokens = tokens_of_callers();
  if (tokens.empty()) return lease.fence;
  std::vector<HoldPlace> places = known_places(tokens);
  const std::string name = normal_word(claim.lock.name);
  std::erase_if(places, [&](const HoldPlace& place) {
    return std::ranges::count(place.names, name) == 0 || place.key != key ||
           !has_same_locks(place.store, context.settings);
  });
  if (places.empty()) return lease.fence;
  // A run that has the lock through --also shows the fence of another lock.
  const auto named =
      std::find_if(places.rbegin(), places.rend(), [&](auto& one) { return one.names.front() == name; });
  const bool is_further_out = named != places.rbegin() && named != places.rend() && is_still_at_work(*named);
  const HoldPlace& caller = is_further_out ? *named : places.back();
  if (caller.fence == 0 || caller.fence >= lease.fence || !is_still_at_work(caller)) return lease.fence;
  // A caller with an older fence for this very lock has inherited that fence, and has warned.
  if (lease.joined && !is_further_out) return caller.names.front() == name ? caller.fence : lease.fence;
  const auto known =
      std::ranges::find(tokens, caller.id, [](const KnownToken& one) { return one.token.id(); });
  // A reader's caller may end and release at any moment.
  if (!is_lost_in_store(*context.store, claim.lock, known->token, context.deadline()) ||
      !is_still_at_work(caller))
    return lease.fence;
  context.tell(claim.lock.as_typed(),
               "warning: the hold of this run's caller is lost, so the command gets that hold's fence",
               "check whether another holder has run in between");
  return caller.fence;
}

}  // namespace klock
