// SPDX-License-Identifier: MIT
// The step of a run that waits for its locks.
#include "app/jobs/job_writer.hpp"
#include "app/locking/newest_wins.hpp"
#include "app/locking/overdue.hpp"
#include "app/marks/typed_spelling.hpp"
#include "app/run/pause_check.hpp"
#include "app/run/run.hpp"
#include "app/wait/wait_progress.hpp"
#include "app/wait/waiting.hpp"

#include <algorithm>

namespace klock {
namespace {

// Makes its first attempt only once `check` has succeeded.
class AcquisitionAfterCheck final : public Acquisition {
 public:
  AcquisitionAfterCheck(std::function<Status(Interrupt)> check, LockStore& store,
                        std::unique_ptr<Acquisition> inner)
      : before_(std::move(check)), store_(store), inner_(std::move(inner)) {}

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    if (is_checked_) return inner_->attempt(enqueue, deadline, interrupt);
    const Duration time = deadline - BootClock::now();
    const KeptConnection connection(store_);
    const Status checked = before_(interrupt);
    if (is_raised(interrupt)) return Interrupted{};
    KLOCK_CHECK(checked);
    is_checked_ = true;
    return inner_->attempt(enqueue, BootClock::now() + time, interrupt);
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return inner_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override {
    if (is_checked_) inner_->cancel(end, deadline);
  }
  std::unique_ptr<Hold> take_hold() override { return inner_->take_hold(); }

 private:
  const std::function<Status(Interrupt)> before_;
  LockStore& store_;
  const std::unique_ptr<Acquisition> inner_;
  bool is_checked_ = false;
};

class LockWait {
 public:
  LockWait(Run& run, const AcquireOptions& options) : run_(run), options_(options) {}

  // Acquires the locks in the store of Run::context().
  Result<AcquireResult> acquire() {
    const WaitPolicy policy = make_policy();
    // A run that goes on without any lock (--if-unavailable) has no store to ask for a newer run.
    newest_.reset();
    if (run_.request.latest && run_.fallback.is_locked())
      newest_.emplace(run_.context(), run_.plan.claims.front());
    for (;;) {
      auto result = take_locks(policy);
      progress_.reset();
      if (newest_ && newest_->has_waited())
        run_.fallback.forbid("nothing is run: only the store knows whether a newer run has come");
      run_.outcome.report.waited_ms = std::chrono::floor<Milliseconds>(BootClock::now() - run_.begun).count();
      // If adopt() recovers a caller's token that our environment had lost, try again to join the caller's
      // hold.
      if (!result || !self_deadlock_.adopt(run_.context(), run_.plan.claims)) return result;
    }
  }

  void report_busy_lock(const Busy& busy) {
    const Context& context = run_.context();
    const bool waits = run_.settings.wait.value != Duration::zero();
    const int status = run_.settings.conflict_exit_code.value;
    const auto own = self_deadlock_.report(context, run_.failed_name(), waits, status);
    if (!own && overdue_.found())
      return run_.outcome.settle(Outcome::overdue, overdue_.report(context, run_.request));
    const bool is_checked = pauses_ && !pauses_->paused_name().empty();
    if (options_.on_busy)
      options_.on_busy(busy);
    else if (!own)
      report_busy(context, is_checked ? pauses_->paused_name() : run_.failed_name(), busy, waits, status,
                  run_.request.items.size(), ignore_pause());
    run_.outcome.settle(Outcome::busy, own.value_or(status));
  }

  void report_skip(const Completed& done) {
    const int status = run_.settings.skip_exit_code.value;
    if (newest_ && newest_->superseded()) {
      run_.outcome.report.reason = *newest_->superseded();
      run_.context().explain(run_.request.name, run_.outcome.report.reason);
      return run_.outcome.settle(Outcome::superseded, status);
    }
    run_.context().explain(run_.request.name,
                           "skipped: " + *run_.request.once + " was " + describe_mark(done.mark));
    use_mark(done.mark);
    run_.outcome.settle(Outcome::skipped, status);
  }

  // A start that does not get its lock at once has to store --expect itself.
  void store_expectation(Duration time) {
    if (!has_stored_)
      has_stored_ = JobWriter(run_.context(), time).store_expectation(run_.plan.claims.front());
  }

 private:
  IgnorePause ignore_pause() const {
    if (pool_ != nullptr && pool_->are_all_items_paused()) return IgnorePause::would_not_help;
    return run_.request.ignore_pause ? IgnorePause::is_given : IgnorePause::would_help;
  }

  void use_mark(const Mark& mark) {
    const Context& context = run_.context();
    const Claim& claim = run_.plan.claims.front();
    const Status extended = extend_mark(*context.store, claim, mark, context.deadline(), interrupt_);
    if (!extended)
      context.tell(run_.request.name, "the mark could not be extended: " + extended.error().what);
    const bool is_longer = extended && is_extended(*claim.once, mark);
    const Duration life = is_longer ? claim.once->keep : mark.expires_in.value_or(k_life_of_endless_mark);
    if (run_.witness) run_.witness->note_marks(life, is_longer);
  }

  WaitPolicy make_policy() {
    WaitPolicy policy = wait_policy(run_.settings, run_.begun);
    run_.fallback.observe(policy);
    policy.is_own = [this](const Busy& busy) {
      if (pool_ != nullptr) return pool_->is_own(run_.context(), asked_claim(), self_deadlock_);
      return self_deadlock_.is_in_the_way(run_.context(), asked_claim(), busy);
    };
    policy.is_overdue = [this](Busy& busy) {
      if (pool_ != nullptr) return pool_->is_overdue(run_.context(), run_.request.mode, overdue_, busy);
      // A holder that we replace is about to end, however long it has run.
      if (run_.request.replace && busy.holder && busy.holder->who.replaceable) return false;
      return overdue_.check(run_.context(), asked_claim(), busy, interrupt_);
    };
    if (options_.adjust_policy) options_.adjust_policy(policy);
    return policy;
  }

  // Asks for the locks, forks the guard meanwhile, and waits.
  Result<AcquireResult> take_locks(const WaitPolicy& policy) {
    // The guard of an earlier attempt may have been forked with another store, or other claims.
    run_.command.reset();
    run_.locks.reset();
    LockStore& store = *run_.context().store;
    pauses_.emplace(
        run_.context(), run_.plan, [this](const Claim& claim) { return start(claim); },
        [this](const Lease& lease) { record_joined_start(run_, lease); });
    LockSet& locks =
        run_.locks.emplace([this](const Claim& claim) { return checked(claim); }, run_.plan.claims);
    locks.add_descriptor(options_.descriptor);
    locks.begin(policy.wait, run_.context().deadline(), interrupt_);
    auto command = GuardedCommand::prepare(run_.plan.command);
    if (!command) {
      locks.cancel(run_.context().deadline());  // the store may have granted the first lock
      return Unexpected(std::move(command).error());
    }
    run_.command = *std::move(command);
    // Create the renewal thread while the store answers, so that it does not delay the start after the grant.
    // Supervisor::prepare() reports a failure.
    if (store.capabilities().leases) locks.first().thread->reserve();
    KLOCK_TRY(result, locks.acquire(policy, interrupt_,
                                    [this](auto& name, auto& busy) { return show_progress(name, busy); }));
    if (pool_ != nullptr && std::holds_alternative<Lease>(result)) {
      run_.plan.claims.front().lock = locks.first().claim.lock = pool_->asked();
      run_.outcome.report.name = locks.first().name = pool_->asked().as_typed();
    }
    return result;
  }

  std::unique_ptr<Acquisition> checked(const Claim& claim) {
    auto acquisition = pauses_->acquire(claim);
    const bool is_first = claim.earlier_locks == 0 && run_.fallback.fallback() == Fallback::none;
    if (!options_.before_first_attempt || !is_first) return acquisition;
    return std::make_unique<AcquisitionAfterCheck>(options_.before_first_attempt, *run_.context().store,
                                                   std::move(acquisition));
  }

  std::unique_ptr<Acquisition> start(const Claim& claim) {
    LockStore& store = *run_.context().store;
    if (pool_ != nullptr) return pool_->acquire(store, claim);
    return with_typed_mark(store, claim, newest_ ? newest_->acquire(claim) : store.acquire(claim));
  }

  Instant show_progress(const std::string& name, const Busy& busy) {
    if (!progress_) store_expectation(JobWriter::k_brief);
    if (!progress_ || progress_name_ != name) progress_.emplace(run_.context(), name, run_.begun);
    progress_name_ = name;
    return (*progress_)(busy);
  }

  const Claim& asked_claim() const {
    const std::vector<Claim>& claims = run_.plan.claims;
    return *std::find_if(claims.begin(), claims.end() - 1,
                         [this](const Claim& claim) { return claim.lock.as_typed() == run_.failed_name(); });
  }

  Run& run_;
  const AcquireOptions& options_;
  const Interrupt interrupt_{run_.signals.fd()};
  SelfDeadlockCheck self_deadlock_{options_.purpose, interrupt_};
  Overdue overdue_;
  Pool* const pool_ = run_.plan.pool.get();
  std::optional<NewestWins> newest_;
  std::optional<WaitProgress> progress_;
  std::string progress_name_;
  std::optional<PauseCheck> pauses_;
  bool has_stored_ = !run_.request.expect;
};

}  // namespace

Result<bool> acquire_locks(Run& run, const AcquireOptions& options) {
  LockWait wait(run, options);
  auto acquisition = run.fallback.acquire_or_fall_back(run.plan.claims, [&] { return wait.acquire(); });
  if (const auto* lease = acquisition ? std::get_if<Lease>(&*acquisition) : nullptr) {
    if (run.fallback.is_locked()) run.outcome.acquired(lease->fence);
    return true;
  }
  record_no_work(run);
  KLOCK_TRY(result, std::move(acquisition));
  if (std::holds_alternative<Interrupted>(result)) {
    run.outcome.interrupted(report_interruption(run.context(), run.request.name, run.signals));
    return false;
  }
  const auto* const done = std::get_if<Completed>(&result);
  if (done != nullptr && options.before_skip) KLOCK_CHECK(options.before_skip(done->mark));
  wait.store_expectation(Duration::max());
  if (done != nullptr)
    wait.report_skip(*done);
  else
    wait.report_busy_lock(std::get<Busy>(result));
  return false;
}

}  // namespace klock
