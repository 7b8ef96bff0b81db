// SPDX-License-Identifier: MIT
#pragma once

#include "app/context.hpp"
#include "holder/hold_environment.hpp"
#include "holder/holding_ancestor.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// Finds out whether a busy lock is held by our own caller, so that we do not wait for ourselves, even where
// KLOCK_HELD got lost: see "Waiting for oneself" in klock-nesting(7). It costs nothing until a lock is busy.
// For the main thread only.
class SelfDeadlockCheck {
 public:
  enum class Purpose { run, acquire, wait, flock };

  SelfDeadlockCheck(Purpose purpose, Interrupt interrupt) : purpose_(purpose), interrupt_(interrupt) {}

  // For WaitPolicy::is_own. Reads /proc. Where several may hold the lock it asks the store, once for each
  // lock, and blocks for that; without an answer it uses only the holder that `busy` names.
  bool is_in_the_way(const Context& context, const Claim& claim, const Busy& busy);

  // The same for somebody who waits until the lock in this state is free.
  bool is_in_the_way(const Context& context, const LockState& state);

  // For a run, after is_in_the_way(). True, once at most: the token of the hold was found among our
  // ancestors, `claims` have it now, and another attempt joins the hold.
  bool adopt(std::vector<Claim>& claims);

  // If such a hold is in the way: says so with the remedy, and returns the exit status. That is
  // `busy_status`, but never 0 for somebody who wanted to wait.
  std::optional<int> report(const Context& context, const std::string& name, bool waits,
                            int busy_status) const;

 private:
  const std::vector<ProcessFacts>& line();
  bool can_join(const Context& context, const LockState& state);
  std::size_t count_own(const Context& context, const LockState& state);
  bool is_contender(const Context& context, const ProcessFacts& holder, bool of_a_shell);
  std::string remedy(const std::string& name) const;

  const Purpose purpose_;
  const Interrupt interrupt_;
  std::vector<ProcessFacts> line_;               // this process, then its ancestors
  std::optional<std::vector<KnownToken>> lost_;  // the tokens that our ancestors have and we have not
  std::string passed_;                           // the id of the last hold that was found not to be ours
  std::string inspected_;                        // the key that the store was asked about last
  enum class Finding { nothing, joinable, in_the_way } finding_ = Finding::nothing;
  Holder holder_;             // who is in the way
  HoldingAncestor ancestor_;  // likewise
};

}  // namespace klock
