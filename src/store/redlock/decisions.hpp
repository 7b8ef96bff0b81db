// SPDX-License-Identifier: MIT
// Decides what the answers of a Redlock's servers amount to, for an attempt, a renewal, a release and an
// eviction. All functions are pure.
#pragma once

#include "lease/lock_store.hpp"
#include "store/redlock/ballot.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace klock::redlock {

// How the servers voted for a claim.
struct Election {
  Ballot held;                               // yes: the server has granted us the lock
  Ballot joined;                             // yes: the server has let us join an ancestor's hold
  std::uint64_t fence = 0;                   // the greatest proposed fence, or that of the joined hold
  std::optional<Instant> joined_until = {};  // until when a majority keeps the joined hold
  std::optional<Holder> holder = {};         // the other client with the most votes
  bool cooldown = false;
  std::string joined_id = {};       // see Lease
  std::optional<Pause> pause = {};  // set if the paused and the failed servers leave no majority
  std::size_t most_of_another = 0;  // how many servers have named `holder`

  // Whether no other client can have a majority, as happens when several clients ask at once.
  bool is_split() const { return most_of_another + held.failed + held.open() < quorum_of(held.servers); }
};
Election elect(const Answers<Attempt>& votes);
// Whether an attempt has enough votes to be decided. Enough::nearly has two causes: so many servers have
// failed that no majority can answer, and further answers only improve the error message; or we have joined a
// hold, which all servers should learn.
Enough enough_of(const Answers<Attempt>& votes);

// What a renewal or confirmation amounts to; `outcome` is nullopt if no majority agrees. `lacking[i]` means
// that server i did not have the hold at the previous renewal, and is expected to add it now. If any other
// server has to add the hold (Renewed::reclaimed), that server may have lost it meanwhile, so its answer
// counts as yes only with `reclaim`.
struct RenewalBallot {
  Ballot ballot;
  std::optional<Renewal> outcome;
};
RenewalBallot judge_renewal(const Answers<Renewal>& answers, const std::vector<bool>& lacking, bool reclaim);

// Whether a release has enough answers. Enough::nearly: a majority no longer has the hold, and further
// answers can only tell whether the hold was lost before the release.
Enough enough_of(const Answers<Released>& answers);
// The combined outcome of a release on all servers; nullopt if too few have answered to tell.
std::optional<Released> judge_release(const Answers<Released>& answers);

// The combined outcome of LockStore::evict() on all servers; nullopt if no majority has answered.
std::optional<Eviction> judge_eviction(const Answers<Eviction>& answers);

}  // namespace klock::redlock
