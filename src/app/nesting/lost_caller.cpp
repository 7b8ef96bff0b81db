// SPDX-License-Identifier: MIT
#include "app/nesting/lost_caller.hpp"

#include "holder/hold_label.hpp"
#include "proc/process_facts.hpp"
#include "proc/procfs.hpp"

#include <algorithm>

namespace klock {

bool is_still_at_work(const HoldPlace& place) {
  if (place.owner != 0)
    return kept_holds().contains(place.id) && !has_ended({.pid = place.owner, .name = {}});
  return std::ranges::any_of(
             ancestor_processes(),
             [&](const ProcessFacts& one) {
               return one.name == k_guard_name &&
                      (one.is_hidden() ||
                       (' ' + shown_below(one, "KLOCK_TOKEN")).find(' ' + place.id) != std::string::npos);
             }) ||
         kept_holds().contains(place.id);
}

bool is_lost_in_store(LockStore& store, const LockName& lock, const Token& token, Instant deadline) {
  Claim claim;
  claim.lock = lock;
  claim.token = token;
  claim.by_token = true;
  const Renewal answer = store.attach(claim)->confirm(deadline, {}).value_or(Gone{});
  if (const auto* other = std::get_if<NotMine>(&answer)) return !other->removed || !other->removed->released;
  if (const auto* gone = std::get_if<Gone>(&answer)) return !gone->removed || !gone->removed->released;
  return false;
}

}  // namespace klock
