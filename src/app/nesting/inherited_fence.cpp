// SPDX-License-Identifier: MIT
#include "app/nesting/inherited_fence.hpp"

#include "app/nesting/hold_places.hpp"
#include "holder/hold_label.hpp"
#include "proc/process_facts.hpp"
#include "proc/procfs.hpp"

#include <algorithm>
#include <cstdlib>

namespace klock {
namespace {

// Variables outlive their hold, as in a daemon or in a shell after its release. A guard or keeper does not.
bool is_still_at_work(const HoldPlace& place) {
  if (place.owner != 0)
    return kept_holds().contains(place.id) && !has_ended({.pid = place.owner, .name = {}});
  return std::ranges::any_of(ancestor_processes(), [&](const ProcessFacts& one) {
    return one.name == k_guard_name &&
           (one.is_hidden() || shown_values(one.parent, "KLOCK_TOKEN").starts_with(place.id));
  });
}

// A hold that the store neither confirms nor knows as released counts as lost, as the older fence is the safe
// choice.
bool is_lost_in_store(const Context& context, const LockName& lock, const std::string& id,
                      const std::vector<KnownToken>& tokens) {
  Claim claim;
  claim.lock = lock;
  claim.by_token = true;
  for (const KnownToken& known : tokens)
    if (known.token.id() == id) claim.token = known.token;
  const Renewal answer =
      context.store->attach(claim)->confirm(store_deadline(context.settings), {}).value_or(Gone{});
  if (const auto* other = std::get_if<NotMine>(&answer)) return !other->removed || !other->removed->released;
  if (const auto* gone = std::get_if<Gone>(&answer)) return !gone->removed || !gone->removed->released;
  return false;
}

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
  // A reader's caller may end and release at any moment.
  if (!is_lost_in_store(context, claim.lock, caller.id, tokens) || !is_still_at_work(caller))
    return lease.fence;
  context.say.tell(
      about(claim.lock.as_typed(),
            "warning: the hold of this run's caller is lost, so the command gets that hold's fence",
            context.store->describe(), "check whether another holder has run in between"));
  return caller.fence;
}

}  // namespace klock
