// SPDX-License-Identifier: MIT
// Decides how a hold ends once its work has ended: that of a run, an item or a script, and one that a guard
// ends for a dead klock. A HoldEnding reads no clock and no store. Its driver asks for the next step,
// performs it, and reports what has happened. The drivers are BlockingEndings and, for a batch,
// PipelinedEndings.
//
//     log_survivors --> flush --> release --> verify --> add_mark --> finish
//
// log_survivors  if a stop request has left processes behind, so that `force-release` can name them.
// flush          if the work has earned a mark, so that the mark cannot outlast the work's files.
// release        ends the hold, and sets the mark in the same step of the store.
// verify         if a repeated release has found no hold.
// add_mark       if the release has not set the mark, or may not have.
//
// A release that gets no reply is repeated until the lease ends. A later try may find no hold. Then an
// earlier try has probably ended it, but the failover that broke that try may also have lost the hold while
// the work still ran. If `verify` finds a sign of that, the hold was lost, and the work gets no mark. In
// every other case the work was complete within its lease, so klock keeps trying to add a missing mark,
// without the hold.
#pragma once

#include "app/holds/command_outcome.hpp"
#include "config/settings.hpp"
#include "util/backoff.hpp"

namespace klock {

// What the work has left to do.
struct EndPlan {
  // lost: the holder considers the hold lost, even if the store has not said so. none: nothing is released.
  enum class Hold { held, lost, none };
  // earned: by the work. optional: it gets no more time than a release.
  enum class Mark { none, earned, optional };
  struct Survivors {
    StopRequest request;
    std::string warning;
  };

  // Adds the `warning` about processes that go on, if it is not empty. The sender of `request` hears of it.
  void add_survivors(const std::string& warning, const std::optional<StopRequest>& request);

  HoldEnd end;  // if all goes well; the ending sets `write_mark`
  Hold hold = Hold::held;
  Mark mark = Mark::none;
  bool flushes = false;
  bool has_worked = false;  // so it matters whether the hold was lost
  std::optional<Survivors> survivors = {};
};

// Whether the command has done all its work. One that exits with 0 after a signal may have done only a part.
bool earns_mark(const CommandOutcome& outcome);
// `wants_mark`: the command has run for an item, or with --once.
EndPlan plan_end(const CommandOutcome& outcome, bool wants_mark, const Settings& settings);
// For a mark alone.
EndPlan plan_mark(EndPlan::Mark mark, MarkNote note = {}, bool flushes = false);

// How long an ending waits for the store. Duration::max() is no limit.
struct Patience {
  // An earned mark gets ten minutes, or --wait if that is longer. A signal shortens that to the end of the
  // lease, and a second signal ends it.
  static Patience of(const Settings& settings);
  // For a keeper or a guard, which nobody would think of ending.
  static Patience in_background(const Settings& settings);

  Duration request{};  // --store-timeout
  Duration mark{};
  Duration release = Duration::max();  // however long the lease is
  Duration despite_signal{};           // a signal ends no release that is younger than this
};

struct HoldOutcome {
  // not_ours: the store had no such hold. lost, lease_over: we knew, and have only logged that.
  enum class Release { done, not_ours, lost, lease_over, unconfirmed };
  enum class Mark { none, with_release, added, missing };

  Release release = Release::done;
  Mark mark = Mark::none;
  std::string trouble = "the store has not confirmed it in time";  // why it is `unconfirmed` or `missing`
  std::optional<Error> flush_error = {};
  // The store has confirmed the hold after the work, so no later loss or stop request has concerned the work.
  bool is_settled = false;
  bool was_lost = false;                 // perhaps during the work; EndPlan::Hold::lost does not count
  std::optional<Lost> loss = {};         // with `was_lost`, if a renewal has found that
  std::optional<StopRequest> stop = {};  // which the release has found
  bool reclaimed = false;                // see ReleaseResult
};

inline constexpr char k_lease_ended_first[] = "the lease ended by itself before the release";

class HoldEnding {
 public:
  enum class Step { log_survivors, flush, release, verify, add_mark, wait, finish };
  struct Next {
    Step step;
    Instant until = k_never;  // the end of a wait, or the deadline of a request
  };

  HoldEnding(EndPlan plan, const Patience& patience, Instant lease_end, Instant now);

  // Gives up a step whose time is over.
  Next next(Instant now);
  Step stage() const { return step_; }  // as next(), but a wait counts as the step that follows it
  const EndPlan& plan() const { return plan_; }
  HoldEnd end() const;  // for Step::release
  // The work was over by then, and no release was sent before.
  Instant release_begun() const { return release_begun_; }
  bool owes_mark() const { return plan_.mark == EndPlan::Mark::earned; }
  const HoldOutcome& outcome() const { return outcome_; }

  // The result of each step.
  void on_survivors_logged(Instant now) { begin_release(now); }
  void on_flushed(const Status& flushed, Instant now);
  void on_released(const ReleaseResult& released, Instant now);
  void on_verified(bool shows_loss, bool has_mark, Instant now);
  void on_mark_added();
  // A release or a mark has failed. Until the store `takes_our_login` again, a refusal counts as an outage,
  // because a renewed password may come late.
  void on_error(const Error& error, bool takes_our_login, Instant now);

  // What the store says of the hold after the work, and before the release.
  void on_renewed(Instant deadline) { lease_end_ = deadline; }
  void on_settled() { outcome_.is_settled = true; }
  void on_lost(const Lost& loss);

  // These may come at any time.
  void on_other_lock_lost();  // of the same work
  void on_signal(Instant now);
  void hurry(Duration time, Instant now);  // only an earned mark gets more than `time` from now on

 private:
  void fail_work(const std::string& why);
  void begin_release(Instant now);
  void on_hold_ended(bool was_ours, bool has_mark, Instant now);
  void end_release(Instant now);
  void begin(Step step);
  Instant end_of_wait_for_mark() const;
  Instant limit_of_release() const;
  Instant limit() const;

  EndPlan plan_;
  Patience patience_;
  Instant lease_end_;
  Step step_ = Step::log_survivors;
  HoldOutcome outcome_;
  Instant release_begun_{};
  Instant cutoff_ = k_never;  // of a signal, or of hurry()
  Instant least_for_mark_{};  // add_mark gets this long in any case
  Instant not_before_{};
  Backoff pauses_{Milliseconds(20), k_longest_renewal_pause};
  int tries_ = 0;  // of the release
  int signals_ = 0;
};

}  // namespace klock
