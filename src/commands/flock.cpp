// SPDX-License-Identifier: MIT
// `klock flock`: a replacement for flock(1) that also takes a lock in the store, to exclude other hosts.
#include "app/dry_run/dry_run.hpp"
#include "app/flock/flock_command.hpp"
#include "app/flock/flock_keeper.hpp"
#include "app/gate/gate.hpp"
#include "app/jobs/output_file.hpp"
#include "app/locking/fallback.hpp"
#include "app/locking/ignore_pause.hpp"
#include "app/locking/make_claim.hpp"
#include "app/locking/overdue.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "app/run/plan.hpp"
#include "app/run/start_hint.hpp"
#include "app/wait/wait_progress.hpp"
#include "app/wait/waiting.hpp"
#include "commands/commands.hpp"
#include "flock/file_name.hpp"
#include "flock/file_tags.hpp"
#include "holder/identity.hpp"
#include "proc/file_locks.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/backoff.hpp"
#include "util/exit_status.hpp"
#include "util/files/descriptors.hpp"
#include "util/signal_set.hpp"
#include "util/system_calls.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include <cerrno>

namespace klock {
namespace {

// This signal ends the wait of a child that is to become a keeper. Unlike SIGTERM, it has no effect once the
// child is a keeper.
constexpr int k_give_up = SIGHUP;
// After a deadlock, the other side gets this long to lock the file.
constexpr Duration k_time_to_yield = std::chrono::milliseconds(100);

// Executes the command in place of klock, for an invocation that has no lease to keep. Returns only if there
// is no command, or it cannot be run.
int become_command(const FlockRequest& request) {
  std::vector<std::string> words = command_of(request);
  if (words.empty()) return k_exit_ok;
  std::vector<char*> argv(words.size() + 1);
  std::transform(words.begin(), words.end(), argv.begin(), [](std::string& word) { return word.data(); });
  const auto output = request.output ? OutputFile::open(*request.output) : OutputFile();
  if (!output) return report_failure(request.flags, request.name, output.error());
  const Fd messages(fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1));
  if (redirect_output(output->fd())) execvp(argv[0], argv.data());
  const std::string why = describe_failed_start(words[0], errno);
  redirect_output(messages.get());
  report_failure(request.flags, request.name, {ErrorKind::system, why});
  return k_exit_unavailable;
}

// Implements -u. It needs neither settings nor a store, because the keeper releases the hold in the store.
int unlock_file(const FlockRequest& request, const FlockFile& file) {
  const auto lock = lock_of_descriptor(0, file.fd());
  untag_description(file.fd());  // afterwards, a tag might be that of the next lock
  file.unlock();
  if (lock) await_keeper_of(*lock);
  if (request.close) file.hide_from_command();
  return become_command(request);
}

// Call it after an error. A script that goes on regardless is then no worse off than with flock(1).
void lock_for_unchecked_line(const FlockRequest& request, FlockFile& file) {
  if (!request.may_be_unchecked()) return;
  // A downgrade behind the back of the keeper would end its hold in the store.
  if (const auto held = lock_of_descriptor(0, file.fd()); held && !held->shared) return;
  static_cast<void>(file.lock(request.mode == Mode::shared, k_never));
}

class Flock {
 public:
  Flock(const FlockRequest& request, const Context& context, FlockFile& file)
      : request_(request), context_(context), file_(file) {
    sigprocmask(SIG_SETMASK, nullptr, &mask_for_file_);
  }

  ExitResult go() { return report_if_failed(command_of(request_).empty() ? lock_in_keeper() : lock()); }

 private:
  ExitResult report_if_failed(const Result<ExitResult>& end) const {
    // An overdue in klock.toml does not show that the script checks the status.
    if (end && (end->status != k_exit_overdue || !context_.settings.overdue.from_file())) return *end;
    const Context& context = fallback_ ? fallback_->context() : context_;
    const int status = end ? end->status : context.fail(request_.name, end.error());
    sigprocmask(SIG_SETMASK, &mask_for_file_, nullptr);
    lock_for_unchecked_line(request_, file_);
    return {status};
  }

  // For an invocation without a command: forks a child that takes both locks and becomes the keeper, and
  // waits until the child is ready. The child has to lock the file itself: in a container /proc/locks shows a
  // lock only while the process that took it lives.
  Result<ExitResult> lock_in_keeper() {
    KLOCK_CHECK(check_calls_for_waiting());
    const pid_t front = getpid();
    if (front == 1 && context_.store->capabilities().leases)
      return failure(ErrorKind::usage, "klock is process 1 here, so its keeper would end with it",
                     "use klock flock FILE COMMAND, or lock the descriptor outside of the container");
    shell_ = is_our_proc() ? facts_of(getppid()).value_or(ProcessFacts{})
                           : ProcessFacts{.pid = getppid(), .name = {}};
    while (is_wrapper(shell_) || is_klock(shell_) || shell_.name == k_guard_name)
      shell_ = facts_of(shell_.parent).value_or(ProcessFacts{});
    KLOCK_TRY(signals, SignalReader::open());
    KLOCK_TRY(keeper, KeeperFork::make());
    if (keeper.pid == 0) {
      signal(k_give_up, SIG_DFL);
      const sigset_t give_up = only(k_give_up);
      sigprocmask(SIG_SETMASK, &signals.original_mask(), nullptr);
      sigprocmask(SIG_UNBLOCK, &give_up, nullptr);
      sigdelset(&mask_for_file_, k_give_up);
      prctl(PR_SET_PDEATHSIG, k_give_up);
      ready_ = std::move(keeper.socket);
      _exit(getppid() == front ? report_if_failed(lock()).status : k_exit_system);
    }
    std::optional<ExitResult> interrupted;
    if (wait_ready(keeper.socket.get(), POLLIN, k_never, Interrupt{signals.fd()}) == Ready::interrupted) {
      interrupted = report_interruption(context_, request_.name, signals);
      kill(keeper.pid, k_give_up);
    }
    const std::optional<int> end = keeper.await();
    const int status = end.value_or(0);
    // A signal may have killed the child after it locked the file, and before it had the store's lock. So
    // unlock the file if the killed child has locked it.
    const auto left = WIFSIGNALED(status) ? lock_of_descriptor(0, file_.fd()) : std::nullopt;
    if (left && left->locker == keeper.pid) file_.unlock();
    if (interrupted) return *interrupted;
    if (!end) tell_time_to_lock(request_, begun_);
    return ExitResult{WIFEXITED(status) ? WEXITSTATUS(status) : k_exit_signal + WTERMSIG(status)};
  }

  Result<ExitResult> lock() {
    KLOCK_TRY(signal, stop_signal(context_.settings));
    std::string awaited;
    for (bool passes_queue = false;; sleep_until(BootClock::now() + k_time_to_yield, {})) {
      if (!awaited.empty()) await_store(std::exchange(awaited, {}));
      FlockInvocation invocation(request_, context_, file_, signal, begun_);
      if (passes_queue) invocation.pass_queue();
      auto end = lock_once(invocation);
      if (invocation.has_to_await_store()) awaited = invocation.name();
      if (!invocation.was_deadlocked() && awaited.empty()) return end;
      passes_queue = invocation.passes_queue();
      sigprocmask(SIG_SETMASK, &mask_for_file_, nullptr);
    }
  }

  // Polls until the lock `name` is neither paused nor in cooldown. Attempts would fill the log.
  void await_store(const std::string& name) const {
    const Instant limit = request_.wait ? begun_ + *request_.wait : k_never;
    const LockName lock{name, context_.settings.prefix.value + name};
    const KeptConnection connection(*context_.store);
    for (Backoff pauses(k_time_to_yield, std::chrono::seconds(1)); BootClock::now() < limit;) {
      const auto state = context_.store->inspect(lock, context_.deadline(), {});
      if (state && (state->pause ? !ready_ || request_.wait : state->occupancy != Occupancy::cooldown))
        return;
      // An outage does not end a pause. A user who may not inspect has to ask by an attempt.
      const bool is_refused = !state && !is_transient(state.error().kind);
      const Instant again = is_refused ? context_.deadline() : BootClock::now() + pauses.next();
      const Instant earliest = connection.rest(context_.deadline(), {});
      sleep_until(std::min(limit, std::max(again, earliest)), {});
      if (is_refused) return;
    }
  }

  Result<ExitResult> lock_once(FlockInvocation& invocation) {
    const auto busy = invocation.lock_file();
    const bool has_command = !ready_;
    if (!busy && has_command) return ExitResult{refuse_file(request_, busy.error())};
    KLOCK_CHECK(busy);
    if (*busy) return ExitResult{**busy};
    if (!invocation.needs_store()) {
      if (invocation.has_time_limit())
        return failure(ErrorKind::usage,
                       "--max-hold does not work here, as klock takes no hold for this file",
                       "put timeout(1) in front of the command");
      invocation.on_acquired();
      tell_time_to_lock(request_, begun_);
      return ExitResult{become_command(request_)};
    }
    KLOCK_TRY(signals, SignalReader::open());
    mask_for_file_ = signals.original_mask();
    if (ready_) return acquire_and_keep(invocation, signals);
    const RunOutcome outcome = run_flock_command(invocation, context_, signals);
    const int status = outcome.report.exit_status;
    const bool not_run = outcome.report.outcome == Outcome::error &&
                         (status == k_exit_not_found || status == k_exit_cannot_execute);
    return ExitResult{not_run ? k_exit_unavailable : status, outcome.die_of};
  }

  Result<Claim> claim_for_shell(const FlockInvocation& invocation) const {
    KLOCK_TRY(claim, make_claim(invocation.store_request(), context_));
    claim.reclaim = context_.settings.on_gone.value == OnGone::reclaim;
    claim.min_hold = context_.settings.min_hold.value;
    claim.ancestors = ancestor_tokens();
    claim.passes_queue = invocation.passes_queue();
    claim.ignores_pause = invocation.changes_mode();
    claim.who = describe_self(shell_.name, {});
    if (shell_.pid != 0) claim.who.pid = shell_.pid;
    KLOCK_CHECK(context_.store->accepts(claim));
    return claim;
  }

  // Runs in the child that becomes the keeper. Returns only if there is no hold to keep, or if the child
  // cannot become the keeper.
  Result<ExitResult> acquire_and_keep(FlockInvocation& invocation, SignalReader& signals) {
    KLOCK_TRY(claim, claim_for_shell(invocation));
    const Interrupt interrupt{signals.fd()};
    FallbackPolicy& fallback = fallback_.emplace(context_, invocation.is_host_only());
    SelfDeadlockCheck own(SelfDeadlockCheck::Purpose::flock, interrupt);
    Overdue overdue;
    HeldLock lock{claim.lock.name};
    std::unique_ptr<Acquisition> attempts;
    const auto take = [&] {
      const Context& context = fallback.context();
      WaitPolicy policy = wait_policy(context.settings, BootClock::now());
      policy.is_own = [&](const Busy& busy) { return own.is_in_the_way(context, claim, busy); };
      policy.is_overdue = [&](Busy& busy) { return overdue.check(context, claim, busy, interrupt); };
      invocation.fit(policy);
      fallback.observe(policy);
      WaitProgress waiting(context, lock.name, BootClock::now());
      attempts = invocation.acquire(*context.store, claim);
      return acquire(*attempts, policy, interrupt, std::ref(waiting));
    };
    KLOCK_TRY(acquisition, fallback.acquire_or_fall_back({claim}, take));
    if (const auto* busy = std::get_if<Busy>(&acquisition)) {
      const auto own_status = own.report(context_, lock.name, true, request_.busy_status);
      if (!own_status && overdue.found()) return ExitResult{overdue.report(fallback.context(), request_)};
      invocation.on_busy(*busy);
      return ExitResult{own_status.value_or(request_.busy_status)};
    }
    if (!std::holds_alternative<Lease>(acquisition)) return interruption(SIGTERM);
    lock.hold = attempts->take_hold();
    lock.lease = std::get<Lease>(acquisition);
    auto kept = keep(invocation, lock, claim);
    if (!kept) static_cast<void>(lock.hold->release({}, context_.deadline(), {}));
    // On this host alone the file's lock does the excluding, so the line can do without a keeper.
    if (!kept && !invocation.is_host_only()) return kept;
    tell_time_to_lock(request_, begun_);
    return ExitResult{k_exit_ok};
  }

  // Returns only if there is no hold to keep, or on failure.
  Result<ExitResult> keep(FlockInvocation& invocation, HeldLock& lock, const Claim& claim) {
    if (!invocation.is_host_only() && !lock_of_descriptor(0, file_.fd()))
      return failure(ErrorKind::system, "the descriptor was unlocked while klock waited for the store",
                     "give each process a descriptor of its own");
    fallback_->tell_fallback();
    fallback_->log_fallback();
    // The keeper could not say that the audit file is not writable.
    if (!context_.settings.audit_file.value.empty()) lock.hold->do_deferred_work();
    if (claim.min_hold > Duration::zero()) static_cast<void>(lock.hold->set_command_started(true));
    invocation.on_acquired();
    if (!fallback_->is_locked()) return ExitResult{k_exit_ok};
    return Unexpected(invocation.become_keeper_of(fallback_->context(), lock, claim, shell_.pid, ready_));
  }

  const FlockRequest& request_;
  const Context& context_;
  FlockFile& file_;
  const Instant begun_ = BootClock::now();
  std::optional<FallbackPolicy> fallback_;  // set only in the child that is to become the keeper
  ProcessFacts shell_;                      // the shell whose descriptor is locked
  sigset_t mask_for_file_{};                // the signal mask while we wait for the file
  Fd ready_;                                // open only in the child that is to become the keeper
};

}  // namespace

int flock_command(const FlockRequest& request) {
  signal(SIGCHLD, SIG_DFL);  // as flock(1) does, for the command too
  if (request.dry_run) return dry_run(request);
  auto file = request.fd ? FlockFile::inherit(*request.fd) : FlockFile::open(request.name);
  if (!file) return refuse_file(request, file.error());
  if (request.unlock) return unlock_file(request, *file);
  auto context = open_context(request.flags, "flock");
  if (!context) {
    const int status = report_failure(request.flags, request.name, context.error());
    lock_for_unchecked_line(request, *file);
    return status;
  }
  Settings& settings = context->settings;
  settings.conflict_exit_code.value = request.busy_status;
  // With a store of this host only, the file's lock does the excluding, so a missing record is simply
  // restored.
  if (context->store->capabilities().host_only) settings.on_gone.value = OnGone::reclaim;
  if (request.ignore_pause) {
    apply_ignore_pause(request.named(flock_name(file->path().value_or(""))), *context);
    note_ignored_pauses(*context);
  }
  const ExitResult end = Flock(request, *context, *file).go();
  if (end.die_of != 0) die_of(end.die_of);
  return end.status;
}

}  // namespace klock
