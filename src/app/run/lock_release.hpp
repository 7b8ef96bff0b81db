// SPDX-License-Identifier: MIT
#pragma once

#include "app/acquire/lock_set.hpp"
#include "app/context.hpp"
#include "supervise/signals.hpp"

#include <map>
#include <optional>
#include <string>

namespace klock {

// Releases the locks of a run, after its processes have ended.
class Release {
 public:
  // `why` the holds end is for the log.
  Release(const Context& context, SignalReader& signals, std::string why)
      : context_(context), signals_(signals), why_(std::move(why)) {}

  enum class End {
    free,     // for others, except for a cooldown
    kept,     // by the run or shell whose hold we had joined
    unknown,  // lost, or it will end by itself
    not_ours  // any more
  };

  // Releases `lock`; with `complete` the work of Claim::once is marked in the same step. An unconfirmed
  // release is reported. nullopt: its turn ended at `until`; call again (release_rounds.hpp).
  std::optional<End> release(HeldLock& lock, bool complete, Instant until);

 private:
  End unconfirmed(const HeldLock& lock, bool complete, const std::string& why) const;
  bool gives_up();

  const Context& context_;
  SignalReader& signals_;
  const std::string why_;
  std::map<const HeldLock*, std::string> doubts_;  // what went wrong in the last turn
  bool given_up_ = false;                          // by a signal: no lock gets a second turn
};

}  // namespace klock
