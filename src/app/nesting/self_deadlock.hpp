// SPDX-License-Identifier: MIT
// Finds out whether a busy lock is held by our own caller, so that we do not wait for ourselves, even if
// KLOCK_HELD got lost. See "Waiting for oneself" in klock-nesting(7).
//
// A process waits for its caller after all if the caller can end without it: if the script started it before
// `acquire`, if it is a daemon or in the background and has none of klock's variables (except under --tree),
// or if it is `klock wait NAME &` in any shell but fish. A run with `&` can pass for one in the foreground in
// an interactive shell, behind timeout(1), or if the caller was itself started with `&`.
#pragma once

#include "app/context.hpp"
#include "holder/hold_environment.hpp"
#include "holder/holding_ancestor.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// Costs nothing until a lock is busy. For the main thread only.
class SelfDeadlockCheck {
 public:
  enum class Purpose { run, acquire, wait, flock };

  SelfDeadlockCheck(Purpose purpose, Interrupt interrupt) : purpose_(purpose), interrupt_(interrupt) {}

  // Implements WaitPolicy::is_own. Returns true if our caller's hold would keep `claim` out for ever, or if a
  // run can join that hold (see adopt()). Reads /proc. If the lock may have several holders, blocks to ask
  // the store for them, once for each lock; without an answer it uses only the holder in `busy`.
  bool is_in_the_way(const Context& context, const Claim& claim, const Busy& busy);

  // For `klock wait`: whether one of the holders in `state` is our own caller, and seems unable to end its
  // hold before we have ended.
  bool is_in_the_way(const Context& context, const LockState& state);

  // For a run, after is_in_the_way(). Returns true if the hold's token was found in an ancestor's
  // environment. The token has then been added to `claims`, and another attempt joins the hold. Returns true
  // at most once, and warns if the caller seems to have removed the token on purpose.
  bool adopt(const Context& context, std::vector<Claim>& claims);

  // If our caller's hold is in the way, prints that with a remedy, and returns `busy_status`, or k_exit_busy
  // in place of 0. Returns nullopt without a message if no such hold was found, or if `busy_status` is 0 and
  // the user did not want to wait (`waits` is false).
  std::optional<int> report(const Context& context, const std::string& name, bool waits,
                            int busy_status) const;

 private:
  const std::vector<ProcessFacts>& ancestors();
  bool is_held_by_strangers(const Context& context, const LockName& lock, Instant deadline);
  bool can_join(const Context& context, const LockState& state);
  std::size_t count_own(const Context& context, const LockState& state);
  bool is_contender(const Context& context, const ProcessFacts& holder, bool of_a_shell);
  std::string remedy(const Context& context, const std::string& name) const;

  const Purpose purpose_;
  const Interrupt interrupt_;
  std::vector<ProcessFacts> ancestors_;                 // this process, then its ancestors
  std::optional<std::vector<KnownToken>> lost_tokens_;  // the tokens that our ancestors have and we have not
  std::string last_unrelated_id_;  // the id of the last hold that was found not to be ours
  std::string inspected_;          // the key of the last lock whose holders we asked the store for
  enum class Finding { nothing, joinable, in_the_way } finding_ = Finding::nothing;
  Holder holder_;             // the hold that is in the way
  HoldingAncestor ancestor_;  // the ancestor that has that hold
};

}  // namespace klock
