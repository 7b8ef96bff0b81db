// SPDX-License-Identifier: MIT
// What the guard of a run does once the klock process is dead. It attaches to the holds anew, because replies
// on the inherited connections were meant for that process.
#include "app/holds/blocking_endings.hpp"
#include "app/run/run.hpp"
#include "app/run/survivors.hpp"
#include "app/stop/unstoppable.hpp"
#include "holder/hold_label.hpp"

namespace klock {
namespace {

// The guard was forked before the item of --one-of was known.
const std::vector<Claim>& claims_in_guard(Run& run) {
  if (run.plan.pool) run.plan.claims.front().lock = run.plan.pool->asked();
  return run.plan.claims;
}

// The hold may be an ancestor's, with a shorter lease than our ttl. The renewals of a joined hold go by the
// time that is left.
void renew_in_guard(Run& run, Instant deadline) {
  if (!run.context().store->capabilities().leases) return;
  const Lease lease{.acquired_at = BootClock::now(), .deadline = deadline, .joined = true};
  HeldLocks& locks = run.in_guard.renewed.emplace(*run.context().store, claims_in_guard(run), lease);
  if (const Status kept = locks.keep_leases(BootClock::now()); !kept)
    run.context().tell(run.request.name, kept.error().what, "the lock ends with its lease");
}

// The mark comes before the release, as a kernel lock ends when the guard closes its descriptors.
void mark_in_guard(Run& run, Instant deadline) {
  if (!run.in_guard.has_succeeded) return;
  renew_in_guard(run, deadline);
  const Context context = reopen_context(run.context());
  const Fd signals = open_ending_signals();
  const auto flush = [&] {
    DiskFlush disks(run.request.output);
    disks.run();
    return disks.check();
  };
  BlockingEndings endings({context.store.get(), Interrupt{signals.get()}, flush}, Patience::of(run.settings));
  const Lease lease{.deadline = deadline};
  const HoldEnding& ending =
      endings.add(nullptr, claims_in_guard(run).front(), lease,
                  plan_mark(EndPlan::Mark::earned, run.plan.note, run.settings.sync.value));
  endings.finish();
  run.in_guard.has_succeeded = !ending.outcome().flush_error;
  run.in_guard.is_signalled = endings.is_signalled();
  if (run.witness && ending.outcome().mark == HoldOutcome::Mark::added)
    run.witness->note_marks(run.settings.once_ttl.value, true);
}

}  // namespace

void plan_guard(Run& run) {
  CommandOptions& command = run.plan.command;
  command.make_label = [&run] { return label_hold(id_for_guard(run.plan.claims.front().token.id())); };
  command.on_klock_gone = [&run](bool started, Instant) { release_in_guard(run, started); };
  command.on_outlived = [&run](const SignalDenied& denied, Instant deadline) {
    renew_in_guard(run, deadline);
    run.warn(warn_of_denied_signal(denied));
  };
  command.on_missed = [&run] {
    if (const auto warning = warn_of_missed(run.plan, {}); run.warn(warning))
      run.in_guard.reason += "; " + warning->what;
  };
  if (!run.request.once) return;
  command.on_success = [&run] { run.in_guard.has_succeeded = true; };
  command.before_release = [&run](Instant deadline) { mark_in_guard(run, deadline); };
}

void release_in_guard(Run& run, bool started) {
  run.in_guard.renewed.reset();
  HeldLocks locks(*run.context().store, claims_in_guard(run), {});
  const Fd signals = open_ending_signals();
  BlockingEndings endings({.signals = Interrupt{signals.get()}}, Patience::in_background(run.settings));
  for (std::size_t i = locks.held().size(); i-- > 0;) {
    const HeldLock& lock = locks.held()[i];
    static_cast<void>(lock.hold->set_command_started(started));
    endings.add(lock.hold.get(), lock.claim, lock.lease,
                {{.reason = run.in_guard.reason, .succeeded = run.in_guard.has_succeeded}});
  }
  if (run.in_guard.is_signalled) endings.on_signal();
  endings.finish();
  record_in_guard(run, started);
  if (run.witness && run.witness->is_due())
    run.witness->keep(reopen_context(run.context()), run.context().deadline(), Interrupt{signals.get()});
}

}  // namespace klock
