// SPDX-License-Identifier: MIT
// The step of a run that releases its locks.
#include "app/jobs/job_writer.hpp"
#include "app/locking/lease_advice.hpp"
#include "app/locking/release_rounds.hpp"
#include "app/locking/repeated_release.hpp"
#include "app/marks/late_marker.hpp"
#include "app/run/run.hpp"

#include <algorithm>
#include <map>

namespace klock {
namespace {

constexpr char k_lease_ended_first[] = "the lease ended by itself before the release";

constexpr Duration k_unleased_time = std::chrono::seconds(5);
constexpr Duration k_confirm_time = std::chrono::seconds(1);

// Until when a success is recorded without its hold; a past time if it is not. A run that was asked to end
// does not stay for that.
Instant limit_for_late_marker(const Run& run, const CommandOutcome& outcome) {
  const Instant now = BootClock::now();
  if (run.settings.if_unavailable.value != IfUnavailable::wait || outcome.asked_to_end != 0 ||
      !run.context().store->capabilities().leases || now >= run.locks->deadline())
    return {};
  return run.settings.wait.value ? now + *run.settings.wait.value : k_never;
}

// Releases the locks of a run, after its processes have ended.
class Release {
 public:
  Release(Run& run, const CommandOutcome& outcome, Instant limit)
      : context_(run.context()),
        signals_(run.signals),
        claims_(run.plan.claims),
        marker_limit_(limit_for_late_marker(run, outcome)),
        limit_(limit) {}

  enum class End {
    free,     // the lock is free for others, apart from a cooldown
    kept,     // the run or shell whose hold we had joined keeps the lock
    unknown,  // we knew already that the hold was lost or expired, or the release is unconfirmed
    not_ours  // only the release revealed that the hold was lost
  };

  // Releases `lock`, and adds a stop request that it finds to `outcome`. Reports an unconfirmed release.
  // Returns nullopt if this round has failed, and the call should be repeated (see release_rounds.hpp).
  std::optional<End> release(HeldLock& lock, const HoldEnd& how, CommandOutcome& outcome, Instant until);

  // Writes the marker of --once, if the release has failed at that and --if-unavailable lets us wait.
  // Returns whether it has written the marker.
  bool write_owed_marker(const HeldLock& lock);

  bool has_given_up() const { return given_up_; }
  bool has_marked() const { return has_marked_; }

 private:
  bool may_mark_late() const { return !given_up_ && BootClock::now() < marker_limit_; }
  End unconfirmed(const HeldLock& lock, bool complete, const std::string& why);
  void note_marker(bool complete, ReleaseResult& released);
  void tell_remarks(const HeldLock& lock, const ReleaseResult& released, int signal) const;
  bool gives_up();
  std::string doubtful_mark() const {
    return "the mark of --once may be missing: see '" + context_.command("once show") + "'";
  }
  const Claim& claim_of(const HeldLock& lock) const {
    return *std::find_if(claims_.begin(), claims_.end() - 1,
                         [&](const Claim& claim) { return claim.lock.as_typed() == lock.name; });
  }

  const Context& context_;
  SignalReader& signals_;
  const std::vector<Claim>& claims_;
  const Instant marker_limit_;
  const Instant limit_;  // for a release that writes no marker
  bool owes_marker_ = false;
  bool has_marked_ = false;
  const Instant begun_ = BootClock::now();
  std::map<const HeldLock*, std::string> failures_;  // for each lock, why its last release attempt failed
  bool given_up_ = false;                            // a signal came: no lock gets another round
};

std::optional<Release::End> Release::release(HeldLock& lock, const HoldEnd& how, CommandOutcome& outcome,
                                             Instant until) {
  const bool complete = how.write_marker;
  const auto ends = [&](End end, const char* what) {
    context_.explain(lock.name, what);
    return end;
  };
  if (lock.lost) {
    lock.hold->release_as_lost(how.reason);
    return End::unknown;
  }
  const Instant now = BootClock::now();
  const Instant limit = lock.lease.deadline == k_never
                            ? now + k_unleased_time
                            : std::min(lock.lease.deadline, complete ? k_never : limit_);
  std::string& trouble = failures_[&lock];
  if (!trouble.empty() && (given_up_ || now >= limit)) return unconfirmed(lock, complete, trouble);
  if (now >= lock.lease.deadline) {
    lock.hold->release_as_lost(k_lease_ended_first);
    if (complete && may_mark_late()) return unconfirmed(lock, true, k_lease_ended_first);
    if (complete) context_.tell(lock.name, k_lease_ended_first, doubtful_mark());
    return complete ? End::unknown : ends(End::unknown, k_lease_ended_first);
  }
  Instant deadline = std::min(until, limit);
  for (Interrupt interrupt{signals_.fd()};;) {
    auto released = lock.hold->release(how, deadline, interrupt);
    if (!released) {
      trouble = "the release could not be confirmed: " + released.error().what;
      if (needs_another_round(released, until, limit)) return std::nullopt;
      return unconfirmed(lock, complete, trouble);
    }
    verify_release(*context_.store, {claim_of(lock), lock.lease, begun_}, how, !trouble.empty(), *released);
    note_marker(complete, *released);
    tell_remarks(lock, *released, complete ? outcome.asked_to_end : 0);
    if (released->stop) outcome.record_stop_request(lock.name, *released->stop);
    if (released->status == Released::done && lock.lease.joined) return ends(End::kept, "left to its holder");
    if (released->status == Released::done) return ends(End::free, "released");
    if (released->status != Released::interrupted) return ends(End::not_ours, "not released");
    if (!gives_up()) continue;
    if (!claim_of(lock).in_series)
      return unconfirmed(lock, complete, "interrupted before the release was confirmed");
    // A signal to a batch often meets the release of an item, which would be done again without its marker.
    interrupt = {};
    deadline = std::min(deadline, context_.deadline());
  }
}

// A marker that we will write later does not count as missing.
void Release::note_marker(bool complete, ReleaseResult& released) {
  has_marked_ |= complete && released.marker && released.status == Released::done;
  if (released.marker || !may_mark_late()) return;
  owes_marker_ = true;
  released.marker = {};
}

// `signal` has asked a command to end whose work is marked as completed; otherwise it is 0.
void Release::tell_remarks(const HeldLock& lock, const ReleaseResult& released, int signal) const {
  if (released.reclaimed) context_.tell(lock.name, k_reclaimed_text);
  if (const Status& marked = released.marker; !marked)
    context_.tell(lock.name,
                  "the command succeeded, but the mark of --once is missing: " + marked.error().what,
                  "the next run will do the work again");
  // Only the user knows whether a graceful end means that the work is done.
  if (released.marker && released.status == Released::done && signal != 0)
    context_.tell(lock.name,
                  "the command has exited with 0 after SIG" + signal_name(signal) +
                      ", so --once counts its work as completed",
                  "if the work is unfinished, remove the mark with '" + context_.command("once clear") + "'");
}

Release::End Release::unconfirmed(const HeldLock& lock, bool complete, const std::string& why) {
  std::string hint = lock.lease.deadline == k_never ? "" : "the lease ends by itself";
  if (complete) hint += std::string(hint.empty() ? "" : ", but ") + doubtful_mark();
  if (complete && may_mark_late()) {
    owes_marker_ = true;
    hint = "waiting for the store, to set the mark of --once";
  }
  context_.tell(lock.name, why, hint);
  return End::unknown;
}

bool Release::write_owed_marker(const HeldLock& lock) {
  if (!owes_marker_) return false;
  const Interrupt interrupt{signals_.fd()};
  std::string why = "interrupted before the mark was confirmed";
  while (!given_up_ && !gives_up()) {
    const Status written = write_late_marker(*context_.store, claim_of(lock), marker_limit_, interrupt);
    if (written) {
      context_.tell(lock.name, "the mark of --once is set now");
      has_marked_ = true;
      return true;
    }
    if (is_raised(interrupt)) continue;
    why = written.error().what;
    break;
  }
  context_.tell(lock.name, why, doubtful_mark());
  return false;
}

bool Release::gives_up() {
  bool give_up = false;
  while (const auto signal = signals_.take()) give_up |= ends_waiting(static_cast<int>(signal->ssi_signo));
  given_up_ |= give_up;
  return give_up;
}

// Takes back the result of a run that a newer one has replaced, as that is no failure of its job. A short run
// may not have heard of its replacement yet, and the release would be too late to tell, so we ask first.
void excuse_if_replaced(LockSet& locks, CommandOutcome& outcome, Interrupt interrupt) {
  HeldLock& lock = locks.first();
  if (!outcome.stop_request && !lock.lost) {
    const Instant now = BootClock::now();
    const auto state =
        lock.hold->confirm(now + std::min(k_confirm_time, (locks.deadline() - now) / 2), interrupt);
    if (const auto* held = state ? std::get_if<Renewed>(&*state) : nullptr; held && held->stop)
      outcome.record_stop_request(lock.name, *held->stop);
  }
  const bool failed_by_itself = outcome.stopped == StopCause::none && outcome.wait_status != 0;
  if (outcome.stop_request && outcome.stop_request->is_replacement() && !failed_by_itself)
    static_cast<void>(locks.set_command_started(false));
}

// The store has seen the hold expire, or has forgotten it, and the job would count as late. `ended` is the
// end of the command.
void record_late_success(Run& run, Instant ended) {
  Event start = event_of(EventKind::acquired, run.plan.claims.front());
  Event end = event_of(EventKind::released, run.plan.claims.front());
  const Instant now = BootClock::now();
  start.wall_us -=
      std::chrono::floor<std::chrono::microseconds>(now - run.locks->lease().acquired_at).count();
  end.held = std::chrono::floor<Milliseconds>(ended - run.locks->lease().acquired_at);
  end.wall_us = start.wall_us + end.held->count() * 1000;
  end.result = RunResult::succeeded;
  JobWriter(run.context()).append(start.job->name, job_line(start) + job_line(end));
}

}  // namespace

void release_locks(Run& run, Work& work) {
  if (!run.fallback.is_locked()) return;
  LockSet& locks = *run.locks;
  CommandOutcome& outcome = work.end;
  if (run.request.replace) excuse_if_replaced(locks, outcome, Interrupt{run.signals.fd()});
  // At a shutdown the store may be gone already, and the host must not wait for the end of the lease.
  const Instant limit = work.is_signalled ? run.context().deadline() : k_never;
  const bool completed = work.may_mark && !work.answer && outcome.wait_status == 0 &&
                         outcome.stopped == StopCause::none && outcome.lost.empty();
  const bool found_done = work.answer == Answer::work_is_done;
  const std::string reason =
      found_done ? "the check of --unless says that the work is done"
                 : describe_end(outcome) + (outcome.survivor.empty() ? "" : "; " + outcome.survivor);
  // NAME is released last, because its marker of --once must not be written if another lock turns out to be
  // lost.
  std::vector<HeldLock*> order{&locks.first()};
  for (HeldLock& lock : locks.held())
    if (!locks.is_first(lock)) order.insert(order.begin(), &lock);
  const Instant ended = BootClock::now();
  Release release(run, outcome, limit);
  bool any_lost = false;
  bool all_free = true;
  release_in_rounds(order.size(), std::min(limit, locks.deadline()), [&](std::size_t index, Instant until) {
    HeldLock& lock = *order[index];
    const HoldEnd how{.kind = EventKind::released,
                      .reason = reason,
                      .succeeded = !any_lost && result_of(outcome) == RunResult::succeeded,
                      .write_marker = !any_lost && completed && run.request.once && locks.is_first(lock),
                      .found_done = found_done};
    const auto end = release.release(lock, how, outcome, until);
    if (!end) return false;
    all_free &= end == Release::End::free;
    any_lost |= end == Release::End::not_ours;
    return true;
  });
  if (!any_lost && release.write_owed_marker(locks.first()) && result_of(outcome) == RunResult::succeeded &&
      !run.request.item)
    record_late_success(run, ended);
  work.is_marked = release.has_marked();
  work.is_signalled |= release.has_given_up();
  if (any_lost) run.outcome.found_lost_at_release();
  if (all_free) run.outcome.found_free();
}

}  // namespace klock
