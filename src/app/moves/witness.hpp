// SPDX-License-Identifier: MIT
// The records by which klock notices that marks are lost, or are elsewhere. Each is for the name and key of a
// run or a batch, never of an item.
//
//   witness  on a server, with a random id. It outlasts the marks, and no clear removes it
//   memo     in the user's state directory (jobs/host_store.hpp), with the server and its witness. It ends
//            with the marks, and so before the witness
//   waiver   on a server: somebody has cleared marks there, and so wants pending work to be done
//
// move_check.hpp acts on them.
#pragma once

#include "app/context.hpp"
#include "jobs/host_store.hpp"

namespace klock {

// Keeps the witness and the memo for marks that a run or an invocation has set or found. Best effort, and
// does nothing in a local store. One thread at a time may use it.
class WitnessWriter {
 public:
  WitnessWriter(const Context& context, MarkName work) : context_(context), work_(std::move(work)) {}

  // Whether marks need keep(): at first, and again at least a minute after it has returned. Does not block.
  bool is_due() const;
  // Makes up to four requests. After the first call it creates no witness, as that would hide a loss.
  void keep(Duration life, Instant deadline, Interrupt interrupt);
  // Call it after keep(). Blocks for as long as the state directory does.
  void write_memo() const;

 private:
  Result<std::string> stored_id(Duration life, Instant deadline, Interrupt interrupt) const;

  const Context& context_;
  const MarkName work_;
  std::optional<Memo> memo_;  // of the last keep()
  bool is_stored_ = false;    // that call has found or set the witness of `memo_`
  Instant next_keep_{};
};

// All steps of a WitnessWriter for the mark of a run. Asks the server only if the memo is not up to date, or
// if the mark `is_new` or has just been extended.
void keep_witness(const Context& context, const MarkName& work, Duration life, bool is_new, Instant deadline,
                  Interrupt interrupt);

// For a clear of `work`, whether it has found a mark or not. Leaves a waiver on a server, if this user may
// write one; in the default store, removes the memo. Errors: the store's.
Status waive(const Context& context, const MarkName& work);

}  // namespace klock
