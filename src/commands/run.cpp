// SPDX-License-Identifier: MIT
#include "commands/run.hpp"

#include "app/acquire/fallback.hpp"
#include "app/acquire/lock_set.hpp"
#include "app/acquire/overdue.hpp"
#include "app/acquire/release_rounds.hpp"
#include "app/compat/legacy_keys.hpp"
#include "app/context.hpp"
#include "app/nesting/hold_places.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "app/run/lock_release.hpp"
#include "app/run/plan.hpp"
#include "app/run/run_outcome.hpp"
#include "app/run/start_hint.hpp"
#include "app/run/supervisor.hpp"
#include "app/run/unless.hpp"
#include "app/unstoppable.hpp"
#include "app/wait_progress.hpp"
#include "app/waiting.hpp"
#include "commands/commands.hpp"
#include "holder/hold_environment.hpp"
#include "holder/hold_label.hpp"
#include "journal/outcome_file.hpp"
#include "lease/wait_loop.hpp"
#include "output/human_time.hpp"
#include "util/exit_status.hpp"
#include "util/text/join.hpp"

#include <algorithm>

namespace klock {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration k_guard_release = seconds(10);

// One run, from the resolved settings to the verdict.
class Run {
 public:
  Run(const RunRequest& request, const Context& context, SignalReader& signals,
      FlockInvocation* flock = nullptr)
      : request_(request),
        settings_(context.settings),
        signals_(signals),
        flock_(flock),
        fallback_policy_(context, flock != nullptr && !context.store->has_leases()),
        outcome_(request.name) {}

  RunOutcome go() {
    if (const auto ended = steps(); !ended) fail(ended.error());
    outcome_.report.waited_ms = std::chrono::floor<milliseconds>(waited_).count();
    if (fallback_policy_.fallback() != Fallback::none)
      outcome_.report.degraded = fallback_policy_.is_locked() ? "local" : "run";
    if (locks_)
      for (HeldLock& lock : locks_->held()) lock.thread->abandon();
    return std::move(outcome_);
  }

 private:
  // What happened under the locks. With an answer the command did not run.
  struct Work {
    JobOutcome end;
    std::optional<Answer> answer = {};
  };

  Status steps() {
    KLOCK_CHECK(prepare());
    if (outcome_.decided) return {};
    std::unique_ptr<Job> job;
    KLOCK_TRY(acquisition, fallback_policy_.acquire_or_fall_back(plan_.claims, [&] { return acquire(job); }));
    const auto* lease = std::get_if<Lease>(&acquisition);
    if (lease == nullptr) return not_acquired(acquisition);
    if (fallback_policy_.is_locked()) outcome_.acquired(lease->fence);
    if (flock_) flock_->on_acquired();
    signals_.watch_all();
    auto work = work_under_locks(*job);
    if (!work) {
      // Stop, wait, release: the guard stops what it may have started before the job is gone.
      job.reset();
      locks_->give_up(work.error().what);
      return tl::unexpected(std::move(work).error());
    }
    if (!hand_over(job, work->end)) release(*work);
    decide(*work);
    if (flock_ && work->end.asked_to_end == 0) outcome_.die_of = 0;  // flock(1) exits with 128+S
    outcome_.report.held_ms = std::chrono::floor<milliseconds>(BootClock::now() - lease->acquired_at).count();
    return {};
  }

  // All checks that can be made before the store is touched.
  Status prepare() {
    KLOCK_TRY(plan, make_plan(request_, settings_));
    plan_ = std::move(plan);
    for (const Claim& claim : plan_.claims) KLOCK_CHECK(context().store->accepts(claim));
    if (plan_.missing) {
      std::vector<std::string> hints{mistaken_name_hint(request_.name),
                                     missing_program_hint(plan_.missing->program), "nothing was acquired"};
      std::erase(hints, "");
      outcome_.cannot_run(plan_.missing->program, plan_.missing->error, join(hints, "; "),
                          teller(request_.name));
      return {};
    }
    plan_.job.original_mask = signals_.original_mask();
    plan_.job.ignore_chld = signals_.chld_was_ignored();
    if (flock_ && flock_->is_inherited()) plan_.job.kept_fd = flock_->fd();
    plan_.job.on_main_gone = [this](bool started) { release_by_guard(started); };
    plan_.job.on_outlived = [this](auto& refusal, Instant deadline) { keep_by_guard(refusal, deadline); };
    return {};
  }

  // In the guard, once main is gone and the command cannot be stopped.
  void keep_by_guard(const SignalDenied& refusal, Instant deadline) {
    guards_renewal_.emplace();
    for (const Claim& claim : plan_.claims)
      if (const auto kept = guards_renewal_->keep(*context().store, claim, deadline); !kept)
        tell_about(claim.lock.as_typed(), kept.error().what, "the lock ends with its lease");
    warn(warn_of_denied_signal(refusal));
  }

  // In the guard, once main is gone: fresh connections, as the old ones' replies belonged to main.
  void release_by_guard(bool started) {
    if (flock_ && started) flock_->stop_left_behind(BootClock::now());
    guards_renewal_.reset();
    if (flock_ && started && fallback_policy_.is_locked() &&
        flock_->hand_over_in_guard(context(), plan_.claims.front()))
      return;
    std::vector<std::unique_ptr<LockSession>> fresh;
    std::vector<LockSession*> sessions;
    for (const Claim& claim : plan_.claims) {
      sessions.push_back(fresh.emplace_back(context().store->session(claim)).get());
      (void)sessions.back()->count_min_hold(started);
      sessions.back()->set_result(started ? RunResult::failed : RunResult::none);
      if (started) sessions.back()->on_command_started();
    }
    release_unused(sessions, BootClock::now() + k_guard_release, "klock was killed");
  }

  Result<AcquireResult> acquire(std::unique_ptr<Job>& job) {
    WaitPolicy policy = wait_policy(settings_, begun_);
    fallback_policy_.observe(policy);
    policy.is_own = [this](const Busy& busy) { return own_.is_in_the_way(context(), asked_claim(), busy); };
    policy.is_overdue = [this](Busy& busy) {
      return overdue_.check(context(), asked_claim(), busy, Interrupt{signals_.fd()});
    };
    if (flock_) flock_->fit(policy);
    for (;;) {
      job.reset();  // the guard of an earlier attempt may know another store
      locks_.reset();
      KLOCK_TRY(end, wait_for_old_locks(policy));
      if (own_.adopt(plan_.claims)) continue;
      if (end) return *std::move(end);
      KLOCK_TRY(acquisition, take_locks(job, policy));
      if (own_.adopt(plan_.claims)) continue;
      if (!std::holds_alternative<Lease>(acquisition)) return acquisition;
      KLOCK_TRY(yielded, yield_to_old_locks());
      if (!yielded) return acquisition;
    }
  }

  // Asks for the locks, makes the guard meanwhile, and waits.
  Result<AcquireResult> take_locks(std::unique_ptr<Job>& job, const WaitPolicy& policy) {
    locks_.emplace(*context().store, plan_.claims);
    if (flock_) locks_->add_hold_fd(flock_->fd());
    locks_->begin(policy.wait, store_deadline(settings_), Interrupt{signals_.fd()});
    auto prepared = Job::prepare(plan_.job);
    if (!prepared) {
      locks_->withdraw(store_deadline(settings_));  // what we may have got
      return tl::unexpected(std::move(prepared).error());
    }
    job = *std::move(prepared);
    // While the store answers, not between the grant and the start. A failure shows in Supervisor::prepare().
    if (context().store->has_leases()) locks_->first().thread->reserve();
    return wait_for_locks(policy);
  }

  // Waits for all of them before any lock is taken: an older klock takes several in another order.
  Result<std::optional<AcquireResult>> wait_for_old_locks(const WaitPolicy& policy) {
    for (Claim& claim : plan_.claims) {
      last_name_ = claim.lock.as_typed();
      std::optional<WaitProgress> line;
      auto end =
          await_legacy_lock(*context().store, claim, policy, Interrupt{signals_.fd()}, [&](auto& busy) {
            if (!line) line.emplace(context().say, last_name_, context().store->describe(), begun_);
            return (*line)(busy);
          });
      if (end && !*end) continue;
      waited_ = BootClock::now() - begun_;
      return end;
    }
    return std::nullopt;
  }

  // On true, and on an error, the locks have been released.
  Result<bool> yield_to_old_locks() {
    for (const Claim& claim : plan_.claims) {
      auto in_the_way = is_legacy_lock_in_the_way(*context().store, claim, store_deadline(settings_),
                                                  Interrupt{signals_.fd()});
      if (in_the_way && !*in_the_way) continue;
      locks_->give_up(k_legacy_lock_first);
      return in_the_way;
    }
    return false;
  }

  const Claim& asked_claim() const {
    return *std::find_if(plan_.claims.begin(), plan_.claims.end() - 1,
                         [this](const Claim& claim) { return claim.lock.as_typed() == failed_name(); });
  }

  bool waits() const { return settings_.wait.value != Duration::zero(); }

  Result<AcquireResult> wait_for_locks(const WaitPolicy& policy) {
    std::optional<WaitProgress> line;
    std::string waited_for;
    auto acquisition = locks_->acquire(policy, Interrupt{signals_.fd()}, [&](auto& name, auto& busy) {
      if (!line || waited_for != name) line.emplace(context().say, name, context().store->describe(), begun_);
      waited_for = name;
      return (*line)(busy);
    });
    waited_ = BootClock::now() - begun_;
    return acquisition;
  }

  Status not_acquired(const AcquireResult& acquisition) {
    if (const auto* busy = std::get_if<Busy>(&acquisition)) {
      const int status = settings_.conflict_exit_code.value;
      const auto own = own_.report(context(), failed_name(), waits(), status);
      if (!own && overdue_.found()) {
        outcome_.settle("overdue", overdue_.report(context(), request_));
        return {};
      }
      if (flock_)
        flock_->on_busy(*busy);
      else if (!own)
        report_busy(context(), failed_name(), *busy, waits(), status);
      outcome_.settle("busy", own.value_or(status));
      return {};
    }
    if (const auto* done = std::get_if<Completed>(&acquisition)) {
      explain("skipped: " + *request_.once + " was " + describe_marker(done->marker));
      outcome_.settle("skipped", settings_.skip_exit_code.value);
      return {};
    }
    outcome_.interrupted(report_interruption(context(), request_.name, signals_));
    return {};
  }

  void tell_acquisition() {
    for (const HeldLock& lock : locks_->held())
      if (fallback_policy_.is_locked())
        explain_about(lock.name, lock.lease.joined ? "joins the hold of an ancestor"
                                                   : "acquired, fence " + std::to_string(lock.lease.fence));
    for (HeldLock& lock : locks_->held()) {
      if (flock_) lock.lease.gap.reset();  // the file's lock excludes all users
      tell_flaws(context(), lock.name, lock.lease);
    }
    fallback_policy_.tell_fallback();
  }

  Result<Work> work_under_locks(Job& job) {
    tell_acquisition();
    if (request_.unless) {
      const bool warned = warn(warn_of_program(plan_.job.check_program, request_.unless));
      KLOCK_TRY(checking, start(job));
      KLOCK_TRY(check, checking->run(warned));
      const Answer answer = answer_of(check);
      if (answer != Answer::not_done) return Work{std::move(check), answer};
      explain("the check of --unless says that the work is not done");
    }
    // Without a lease a line for flock(1) cannot lose its lock.
    const bool warned = (flock_ && !context().store->has_leases()) ||
                        warn(warn_of_program(plan_.job.program, request_.shell_command));
    // Before the start: on the local store the guard cannot add the cooldown if we are killed.
    const Status counted = locks_->count_min_hold(true);
    auto started = start(job);
    if (!started) (void)locks_->count_min_hold(false);
    KLOCK_TRY(hold, std::move(started));
    locks_->set_result(RunResult::failed);  // until we know better
    fallback_policy_.note_fallback();
    if (!counted) tell_unwritten(context(), request_.name, counted.error().what);
    auto watch = fallback_policy_.probe_for_recovery();
    KLOCK_TRY(end, hold->run(warned));
    watch.reset();
    locks_->set_result(result_of(end));
    if (!end.wait_status) {  // it was not started
      (void)locks_->count_min_hold(false);
      fallback_policy_.note_failure(describe_end(end));
    }
    return Work{std::move(end)};
  }

  // One command under the locks: the check of --unless, or the command itself.
  Result<std::unique_ptr<Supervisor>> start(Job& job) {
    auto hold = std::make_unique<Supervisor>(
        job, *locks_, signals_, settings_,
        [this](auto& name, auto& what, auto& hint) { tell_about(name, what, hint); });
    KLOCK_CHECK(hold->prepare());
    std::vector<std::string> environment;
    for (const auto& [name, value] : variables_with_place(request_, settings_, plan_.claims,
                                                          fallback_policy_.fallback(), locks_->lease().fence))
      environment.push_back(name + "=" + value);
    shown_ = show_variables(environment);
    // An ancestor may have a shorter lease than we asked for.
    const auto joined = [](const HeldLock& lock) { return lock.lease.joined; };
    if (std::any_of(locks_->held().begin(), locks_->held().end(), joined))
      job.bound_kill_after((locks_->deadline() - BootClock::now()) / 3);
    KLOCK_CHECK(job.start(environment, locks_->deadline(), locks_->hold_fds()));
    locks_->on_command_started();
    return hold;
  }

  // True: the hold lasts beyond this run.
  bool hand_over(std::unique_ptr<Job>& job, const JobOutcome& end) {
    if (!flock_ || !fallback_policy_.is_locked()) return false;
    job.reset();
    return flock_->hand_over(context(), locks_->first(), plan_.claims.front().token, end);
  }

  void release(Work& work) {
    if (!fallback_policy_.is_locked()) return;
    bool went_well = !work.answer && work.end.wait_status == 0 && work.end.stopped == StopCause::none &&
                     work.end.lost.empty();
    const bool done = work.answer == Answer::work_is_done;
    Release ending(context(), signals_,
                   done ? "the check of --unless says that the work is done" : describe_end(work.end));
    // NAME last: its mark must not be written if another lock turns out to be lost.
    std::vector<HeldLock*> order{&locks_->first()};
    for (HeldLock& lock : locks_->held())
      if (!locks_->is_first(lock)) order.insert(order.begin(), &lock);
    bool free = true;
    release_in_rounds(order.size(), locks_->deadline(), [&](std::size_t index, Instant until) {
      HeldLock& lock = *order[index];
      const auto how = ending.release(lock, locks_->is_first(lock) && request_.once && went_well, until);
      if (!how) return false;
      if (auto found = lock.session->stop_at_release())
        work.end.record_stop_request(lock.name, *std::move(found));
      free &= how == Release::End::free;
      if (how == Release::End::not_ours) {
        outcome_.found_lost_at_release();
        went_well = false;
      }
      // The locks that are still to be released must not count a success.
      if (!work.answer && work.end.wait_status &&
          (how == Release::End::not_ours || result_of(work.end) == RunResult::failed))
        locks_->set_result(RunResult::failed);
      return true;
    });
    if (free) outcome_.found_free();
  }

  void decide(const Work& work) {
    const auto tell_it = teller(work.end.lock.empty() ? request_.name : work.end.lock);
    if (!work.answer) return outcome_.decide(work.end, settings_, plan_.job.argv[0], tell_it);
    outcome_.decide_check(work.end, *work.answer, settings_, tell_it);
    if (outcome_.report.outcome == "skipped")
      explain("skipped: the check of --unless says that the work is done");
  }

  void fail(const Error& error) {
    const int status = report_failure(context().say, failed_name(), context().store->describe(), error);
    outcome_.failed(error, status);
  }
  const std::string& failed_name() const {
    if (outcome_.report.acquired) return request_.name;
    return locks_ ? locks_->last_name() : last_name_;
  }

  void tell_about(const std::string& name, const std::string& what, const std::string& hint) const {
    context().say.tell(about(name, what, context().store->describe(), hint));
  }
  bool warn(const std::optional<Warning>& warning) const {
    if (warning) tell_about(request_.name, warning->what, warning->hint);
    return warning.has_value();
  }
  RunOutcome::Teller teller(const std::string& name) const {
    return [this, name](auto& what, auto& hint) { tell_about(name, what, hint); };
  }
  void explain_about(const std::string& name, const std::string& what) const {
    if (context().say.verbose()) context().say.explain(about(name, what, context().store->describe(), {}));
  }
  void explain(const std::string& what) const { explain_about(request_.name, what); }

  const Context& context() const { return fallback_policy_.context(); }

  const RunRequest& request_;
  const Settings& settings_;
  SignalReader& signals_;
  FlockInvocation* const flock_;  // nullptr: `klock run`
  FallbackPolicy fallback_policy_;
  SelfDeadlockCheck own_{flock_ ? SelfDeadlockCheck::Purpose::flock : SelfDeadlockCheck::Purpose::run,
                         Interrupt{signals_.fd()}};
  Overdue overdue_;
  Fd shown_;  // for a klock within the command that has lost its environment
  const Instant begun_ = BootClock::now();
  Duration waited_{};
  Plan plan_;
  std::string last_name_ = request_.name;  // the lock that was asked about last, until `locks_` knows
  std::optional<LockSet> locks_;
  std::optional<GuardsRenewal> guards_renewal_;
  RunOutcome outcome_;
};

int conclude(const RunOutcome& verdict, const Messenger& say, const std::string& outcome_file) {
  if (!outcome_file.empty())
    if (const auto written = write_outcome(outcome_file, report_json(verdict.report)); !written)
      say.tell(about(verdict.report.name, written.error(), {}));
  if (verdict.die_of != 0) die_of(verdict.die_of);
  return verdict.report.exit_status;
}

}  // namespace

RunOutcome run_flock_command(FlockInvocation& line, const Context& context, SignalReader& signals) {
  const RunRequest request = line.store_request();
  return Run(request, context, signals, &line).go();
}

int run(const RunRequest& request) {
  auto signals = SignalReader::open();
  if (!signals) return report_failure(request.flags, request.name, signals.error());
  const auto context = open_context(request.flags, "run");
  if (!context) {
    RunOutcome verdict(request.name);
    verdict.failed(context.error(), report_failure(request.flags, request.name, context.error()));
    const auto file = request.flags.find("outcome-file");
    return conclude(verdict, Messenger(0), file == request.flags.end() ? "" : file->second.value);
  }
  const RunOutcome verdict = Run(request, *context, *signals).go();
  context->settings_list.show();
  return conclude(verdict, context->say, context->settings.outcome_file.value);
}

}  // namespace klock
