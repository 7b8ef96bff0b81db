// SPDX-License-Identifier: MIT
// Drives the endings of the holds of one run, script or guard, in the calling thread.
#pragma once

#include "app/holds/ending_steps.hpp"

#include <deque>

namespace klock {

// The holds take turns, so that a missing reply for one does not delay the others, and so that a connection
// that has gone silent is replaced. Nobody else may use them meanwhile.
class BlockingEndings {
 public:
  struct Options {
    LockStore* store = nullptr;  // not needed for holds without work
    Interrupt signals = {};      // a signalfd, which is read; see ends_waiting()
    // Performs Step::flush for all holds. It may renew them, and tell their endings what that has shown.
    std::function<Status()> flush = {};
    std::function<void()> on_unanswered = {};  // is called after each release that has failed
  };

  BlockingEndings(Options options, const Patience& patience)
      : options_(std::move(options)), patience_(patience) {}

  // The holds are released in the order of these calls. All are for the same work, so the loss of one fails
  // the others. The references must outlive this object.
  HoldEnding& add(Hold* hold, const Claim& claim, const Lease& lease, EndPlan plan);
  HoldEnding& of(const Hold& hold);
  void on_signal();  // for one that the caller has read
  bool is_signalled() const { return is_signalled_; }

  // Blocks until each ending has reached `step`, or is past it. The ending's limits apply.
  void run_until(HoldEnding::Step step);
  void finish();

 private:
  struct Entry : EndingHold {
    bool is_refused = false;  // its last request
  };

  void take_signals();
  Instant take_turn(Entry& entry, HoldEnding::Step last, Duration time);
  void flush();
  void request(Entry& entry, HoldEnding::Step step, Instant deadline);

  const Options options_;
  const Patience patience_;
  std::deque<Entry> entries_;
  bool is_signalled_ = false;
};

}  // namespace klock
