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

constexpr char k_waiting_to_mark[] = "waiting for the store, to set the mark of --once";
constexpr Duration k_unleased_time = std::chrono::seconds(5);
constexpr Duration k_try_after_signal = Milliseconds(300);
constexpr Duration k_confirm_time = std::chrono::seconds(1);

// Releases the locks of a run, after its processes have ended.
class Release {
 public:
  // `marks`: the work has earned a marker.
  Release(Run& run, const Work& work, bool marks, Instant limit)
      : context_(run.context()),
        signals_(run.signals),
        claims_(run.plan.claims),
        patience_(run.settings, marks ? run.locks->deadline() : Instant(), work.is_signalled),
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

  // Writes the marker of --once, unless the release of `lock` has done so.
  Status write_owed_marker(const HeldLock& lock);

  bool is_signalled() const { return is_signalled_; }
  bool has_marked() const { return has_marked_; }

 private:
  End unconfirmed(const HeldLock& lock, bool complete, const std::string& why);
  End tell_of_wait(const HeldLock& lock, const std::string& why);
  void take_signals();
  const Claim& claim_of(const HeldLock& lock) const {
    return *std::find_if(claims_.begin(), claims_.end() - 1,
                         [&](const Claim& claim) { return claim.lock.as_typed() == lock.name; });
  }

  const Context& context_;
  SignalReader& signals_;
  const std::vector<Claim>& claims_;
  MarkerPatience patience_;
  Instant limit_;  // for a release that writes no marker
  bool is_signalled_ = false;
  bool is_store_away_ = false;  // the release with the marker is unconfirmed
  bool has_marked_ = false;
  bool has_told_of_wait_ = false;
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
  const Instant now = BootClock::now();
  if (lock.lost) {
    lock.hold->release_as_lost(how.reason);
    return complete && now >= lock.lease.deadline ? tell_of_wait(lock, k_lease_ended_first) : End::unknown;
  }
  const Instant limit = lock.lease.deadline == k_never
                            ? now + k_unleased_time
                            : std::min(lock.lease.deadline, complete ? k_never : limit_);
  std::string& trouble = failures_[&lock];
  if (!trouble.empty() && (given_up_ || now >= limit)) return unconfirmed(lock, complete, trouble);
  if (now >= lock.lease.deadline) {
    lock.hold->release_as_lost(k_lease_ended_first);
    return complete ? tell_of_wait(lock, k_lease_ended_first) : ends(End::unknown, k_lease_ended_first);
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
    has_marked_ |= complete && released->marker && released->status == Released::done;
    if (released->reclaimed) context_.tell(lock.name, k_reclaimed_text);
    if (released->stop) outcome.record_stop_request(lock.name, *released->stop);
    if (released->status == Released::done && lock.lease.joined) return ends(End::kept, "left to its holder");
    if (released->status == Released::done) return ends(End::free, "released");
    if (released->status != Released::interrupted) return ends(End::not_ours, "not released");
    take_signals();
    if (!given_up_) continue;
    // A signal may come by chance, as when a caller stops its nested run, and must not leave the lock taken
    // for the rest of the lease. So the release gets one try that no signal ends, which is short unless the
    // work would be done again without its marker.
    interrupt = {};
    deadline = std::min(deadline, complete ? context_.deadline() : BootClock::now() + k_try_after_signal);
  }
}

Release::End Release::unconfirmed(const HeldLock& lock, bool complete, const std::string& why) {
  is_store_away_ |= complete;
  if (complete && BootClock::now() < patience_.limit()) return tell_of_wait(lock, why);
  context_.tell(lock.name, why, lock.lease.deadline == k_never ? "" : "the lease ends by itself");
  return End::unknown;
}

Release::End Release::tell_of_wait(const HeldLock& lock, const std::string& why) {
  has_told_of_wait_ = true;
  context_.tell(lock.name, why, k_waiting_to_mark);
  return End::unknown;
}

Status Release::write_owed_marker(const HeldLock& lock) {
  if (has_marked_) return {};
  const Instant limit = patience_.limit();
  Status written = write_late_marker(*context_.store, claim_of(lock), patience_,
                                     is_store_away_ ? Instant() : context_.deadline(), signals_);
  is_signalled_ |= patience_.limit() != limit;
  if (written && has_told_of_wait_) context_.tell(lock.name, "the mark of --once is set now");
  return written;
}

void Release::take_signals() {
  if (!patience_.take_signals(signals_)) return;
  is_signalled_ = true;
  limit_ = std::min(limit_, context_.deadline());
  given_up_ = BootClock::now() >= patience_.limit();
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

// The store has seen the hold expire or be forced, or has forgotten it, and the job would count as late.
// `ended` is the end of the command.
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
  const bool marks = run.request.once && work.earns_mark();
  const bool succeeded = result_of(outcome) == RunResult::succeeded && !work.failure &&
                         !(run.request.once && outcome.passed_on != 0);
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
  Release release(run, work, marks, limit);
  CommandOutcome afterwards;
  bool any_lost = false;
  bool all_free = true;
  release_in_rounds(order.size(), std::min(limit, locks.deadline()), [&](std::size_t index, Instant until) {
    HeldLock& lock = *order[index];
    const HoldEnd how{.kind = EventKind::released,
                      .reason = reason,
                      .succeeded = !any_lost && succeeded,
                      .write_marker = !any_lost && marks && locks.is_first(lock),
                      .found_done = found_done};
    const auto end = release.release(lock, how, work.is_settled ? afterwards : outcome, until);
    if (!end) return false;
    all_free &= end == Release::End::free;
    any_lost |= end == Release::End::not_ours && !work.is_settled;
    return true;
  });
  work.may_mark &= !any_lost;
  if (marks && !any_lost) {
    work.marked = release.write_owed_marker(locks.first());
    const bool is_unrecorded = !release.has_marked() || afterwards.stop_request;
    if (work.marked && is_unrecorded && result_of(outcome) == RunResult::succeeded)
      record_late_success(run, ended);
  }
  work.is_signalled |= release.is_signalled();
  if (any_lost) run.outcome.found_lost_at_release();
  if (all_free) run.outcome.found_free();
}

}  // namespace klock
