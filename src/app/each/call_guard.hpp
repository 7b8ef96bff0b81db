// SPDX-License-Identifier: MIT
// The guard of a call of `klock each`, which is the guard of its run and starts no command. If the klock
// process dies, it waits for the guards of the items, stores the marks that the call owes, and releases all
// locks.
#pragma once

#include "app/each/batch.hpp"
#include "app/each/holds/hold_table.hpp"
#include "app/each/holds/pipelined_holds.hpp"
#include "app/run/run.hpp"
#include "util/threads/shared_memory.hpp"

namespace klock {

// What the claims of a call's items have in common.
class ItemClaims {
 public:
  // Precondition: the run is planned.
  ItemClaims(const Run& run, const Batch& batch);

  Claim claim_of(std::string_view item, Token token) const;

 private:
  const Batch& batch_;
  const bool records_command_;
  Claim pattern_;
};

class CallGuard {
 public:
  // Call it between plan_run() and acquire_locks(). Raises the limit on descriptors, as a kernel lock needs
  // two. Errors: system.
  static Result<std::unique_ptr<CallGuard>> plan(Run& run, const Batch& batch);

  HoldTable& table() const { return *table_; }
  // The options for the guard of `slot`, without a command.
  CommandOptions options_for_slot(std::size_t slot) const;
  // Forks the first guard of each slot that the list can fill, as far as the system allows. Call it before
  // any thread starts: a fork is cheapest and safest then.
  void fork_slots();
  std::unique_ptr<GuardedCommand> take_guard_of(std::size_t slot);  // may be nullptr
  // The limits of the request, as far as our descriptors and the table allow.
  ScheduleLimits limits() const;

 private:
  CallGuard(Run& run, const Batch& batch) : run_(run), batch_(batch) {}

  // These run in the guard.
  void finish_items();
  void store_marks(PipelinedHolds& holds, DiskFlush& flush, bool have_all_ended);
  void release_items();

  Run& run_;
  const Batch& batch_;
  const ItemClaims claims_{run_, batch_};
  SharedMemory<HoldTable> table_;
  Fd guards_end_, each_guard_;  // a pipe that nobody writes to, and that the guards of the items keep open
  CommandOptions for_slots_;
  std::vector<std::unique_ptr<GuardedCommand>> first_guards_;
  std::size_t most_descriptors_ = 0;
  std::set<std::size_t> marked_;  // rows
};

}  // namespace klock
