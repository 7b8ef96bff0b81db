// SPDX-License-Identifier: MIT
// The step of a run that ends its holds. app/holds/hold_ending.hpp decides how.
#include "app/holds/blocking_endings.hpp"
#include "app/jobs/job_writer.hpp"
#include "app/locking/lease_advice.hpp"
#include "app/run/run.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_unleased_time = std::chrono::seconds(5);
constexpr Duration k_confirm_time = std::chrono::seconds(1);

// NAME comes last, because it must get no mark if another lock turns out to be lost.
std::vector<HeldLock*> order_of_release(LockSet& locks) {
  std::vector<HeldLock*> order{&locks.first()};
  for (HeldLock& lock : locks.held())
    if (!locks.is_first(lock)) order.insert(order.begin(), &lock);
  return order;
}

EndPlan plan_end_of(const Run& run, const Work& work, const HeldLock& lock) {
  EndPlan plan = plan_end(work.end, run.request.once && !work.answer, run.settings);
  if (lock.lost) plan.hold = EndPlan::Hold::lost;
  if (!run.locks->is_first(lock)) plan.mark = EndPlan::Mark::none;
  plan.end.note = run.plan.note;
  plan.end.found_done = work.answer == Answer::work_is_done;
  if (plan.end.found_done) plan.end.reason = "the check of --unless says that the work is done";
  return plan;
}

Status flush_and_renew(Run& run, BlockingEndings& endings) {
  LockSet& locks = *run.locks;
  static_cast<void>(locks.keep_leases(BootClock::now() + k_settled));
  run.warn(run.flush->run());
  locks.stop_renewing();
  for (const HeldLock& lock : locks.held()) endings.of(*lock.hold).on_renewed(lock.lease.deadline);
  for (const auto& [lock, event] : locks.take_events()) {
    if (const auto* const loss = std::get_if<Lost>(&event)) endings.of(*lock.hold).on_lost(*loss);
    if (std::holds_alternative<Reclaimed>(event)) run.context().tell(lock.name, k_reclaimed_text);
  }
  return run.flush->check();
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

// Returns whether the user has been told that klock waits for the store.
bool tell_of_release(const Context& context, const HeldLock& lock, const HoldEnding& ending) {
  using enum HoldOutcome::Release;
  const HoldOutcome& outcome = ending.outcome();
  if (outcome.reclaimed) context.tell(lock.name, k_reclaimed_text);
  const bool is_unconfirmed = outcome.release == unconfirmed;
  const std::string why =
      is_unconfirmed ? "the release could not be confirmed: " + outcome.trouble : k_lease_ended_first;
  const bool is_over =
      (outcome.release == lost || outcome.release == lease_over) && BootClock::now() >= lock.lease.deadline;
  const bool waits = ending.stage() == HoldEnding::Step::add_mark && (is_unconfirmed || is_over);
  if (waits)
    context.tell(lock.name, why, "waiting for the store, to set the mark of --once");
  else if (is_unconfirmed)
    context.tell(lock.name, why, lock.lease.deadline == k_never ? "" : "the lease ends by itself");
  else if (outcome.release == done)
    context.explain(lock.name, lock.lease.joined ? "left to its holder" : "released");
  else if (outcome.release != lost)
    context.explain(lock.name, outcome.release == not_ours ? "not released" : why);
  return waits;
}

void add_to_work(Run& run, Work& work, const HeldLock& lock, const HoldOutcome& outcome) {
  if (outcome.loss) work.end.record_loss(lock.name, lock.lease, *outcome.loss);
  if (outcome.stop && !outcome.is_settled) work.end.record_stop_request(lock.name, *outcome.stop);
  if (outcome.was_lost) run.outcome.found_lost_at_release();
  if (outcome.flush_error) work.failure = outcome.flush_error;
  if (outcome.mark == HoldOutcome::Mark::missing) work.missing_mark = outcome.trouble;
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

void release_locks(Run& run, Work& work, Duration longest) {
  if (!run.fallback.is_locked()) return;
  LockSet& locks = *run.locks;
  const Context& context = run.context();
  Patience patience = Patience::of(run.settings);
  patience.release = locks.deadline() == k_never ? k_unleased_time : longest;
  BlockingEndings endings{
      {context.store.get(), Interrupt{run.signals.fd()}, [&] { return flush_and_renew(run, endings); }},
      patience};
  const std::vector<HeldLock*> order = order_of_release(locks);
  for (const HeldLock* const lock : order)
    endings.add(lock->hold.get(), lock->claim, lock->lease, plan_end_of(run, work, *lock));
  if (work.is_signalled) endings.on_signal();
  const HoldEnding& of_name = endings.of(*locks.first().hold);
  // The guard of --once stays for as long as the mark is owed, and would set it if we died.
  const auto go_to = [&](HoldEnding::Step step) {
    endings.run_until(step);
    if (run.request.once && !of_name.owes_mark()) run.command.reset();
  };

  go_to(HoldEnding::Step::release);
  if (run.request.replace) excuse_if_replaced(locks, work.end, Interrupt{run.signals.fd()});
  go_to(HoldEnding::Step::add_mark);
  bool has_waited = false;
  bool are_all_free = true;
  for (const HeldLock* const lock : order) {
    const HoldEnding& ending = endings.of(*lock->hold);
    has_waited |= tell_of_release(context, *lock, ending);
    are_all_free &= ending.outcome().release == HoldOutcome::Release::done && !lock->lease.joined;
  }
  go_to(HoldEnding::Step::finish);

  for (const HeldLock* const lock : order) add_to_work(run, work, *lock, endings.of(*lock->hold).outcome());
  const HoldOutcome& outcome = of_name.outcome();
  const bool is_added = outcome.mark == HoldOutcome::Mark::added;
  if (is_added && has_waited) context.tell(locks.first().name, "the mark of --once is set now");
  const bool is_unrecorded = is_added || (outcome.mark == HoldOutcome::Mark::with_release && outcome.stop);
  if (is_unrecorded && result_of(work.end) == RunResult::succeeded)
    record_late_success(run, of_name.release_begun());
  work.is_signalled = endings.is_signalled();
  run.time_for_witness = time_to_record_work(run, work);
  if (run.witness && (is_added || outcome.mark == HoldOutcome::Mark::with_release))
    run.witness->note_marks(run.settings.once_ttl.value, true);
  if (are_all_free) run.outcome.found_free();
}

}  // namespace klock
