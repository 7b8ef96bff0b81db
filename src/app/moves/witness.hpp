// SPDX-License-Identifier: MIT
// The records by which klock notices that marks are lost, or are elsewhere. Each is for the name and key of a
// run or a batch, never of an item.
//
//   witness  on a server, with a random id. It outlasts the marks, and no clear removes it
//   memo     in the user's state directory (jobs/host_store.hpp), with the server and its witness. It ends
//            with the marks at the latest, and so before the witness
//   waiver   on a server: somebody has cleared marks there, and so wants pending work to be done
//
// move_check.hpp acts on them.
#pragma once

#include "app/context.hpp"
#include "jobs/host_store.hpp"
#include "jobs/mark_kinds.hpp"

namespace klock {

// The marks of a run or of a batch.
struct MarkedWork {
  MarkName name;
  std::string job = {};  // see Memo
};

// For a start that is refused, so that its memo does not end for lack of use. Best effort.
void renew_memo(const Context& context, const MarkedWork& work);

// Keeps the witness and the memo of a run or an invocation on a server. The steps of the work only note that
// there are marks, and this class decides what follows from that. Best effort. One thread at a time may use
// it.
class WitnessWriter {
 public:
  explicit WitnessWriter(const MarkedWork& work) : work_(work.name), job_(work.job) {}

  // The server has marks of the work, which last for `life`. `may_be_new`: they may just have been set or
  // extended. Otherwise a memo that is up to date spares all requests.
  void note_marks(Duration life, bool may_be_new);
  // Whether those marks need keep(): at first, and again at least a minute after it has returned.
  bool is_due() const { return life_ && BootClock::now() >= next_keep_; }

  // Calls the next two functions, if that is due.
  void keep(const Context& context, Instant deadline, Interrupt interrupt);
  // Makes up to four requests. After the first call it creates no witness, as that would hide a loss.
  void ask_server(const Context& context, Instant deadline, Interrupt interrupt);
  void write_memo(const Context& context) const;  // blocks for as long as the state directory does

  // What ask_server() sends, for a caller that has a request to add it to: a read of name(), and then a merge
  // of the mark that plan_write() makes of the answer, if any. Errors: system.
  MarkName name() const { return Witness{work_}.as_mark(); }
  Result<std::optional<MarkOfLock>> plan_write(const std::optional<Mark>& found) const;

 private:
  bool is_lost(const std::optional<Mark>& found) const;
  bool has_current_memo(const Context& context) const;
  Result<std::string> stored_id(const Context& context, Instant deadline, Interrupt interrupt) const;

  const MarkName work_;
  const std::string job_;
  std::optional<Duration> life_;  // of the marks
  bool may_be_new_ = false;
  std::optional<Memo> memo_;  // of the last ask_server()
  bool is_stored_ = false;    // that call has found or set the witness of `memo_`
  Instant next_keep_{};
};

// For a clear of `work`, which is to be done again. Leaves a waiver on a server, if this user may
// write one; in the default store, removes its memos. Errors: the store's.
Status waive(const Context& context, const MarkName& work);

}  // namespace klock
