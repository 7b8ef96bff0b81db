// SPDX-License-Identifier: MIT
// `klock acquire`: takes a lock for the calling shell, and prints the shell code that exports its token.
#include "app/locking/fallback.hpp"
#include "app/locking/make_claim.hpp"
#include "app/locking/overdue.hpp"
#include "app/locking/pool.hpp"
#include "app/nesting/deferred_release.hpp"
#include "app/nesting/hold_places.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "app/nesting/token_limit.hpp"
#include "app/script/calling_shell.hpp"
#include "app/script/init_trap.hpp"
#include "app/script/owner_check.hpp"
#include "app/script/script_keeper.hpp"
#include "app/script/stdout_consumer.hpp"
#include "app/wait/wait_progress.hpp"
#include "app/wait/waiting.hpp"
#include "commands/commands.hpp"
#include "holder/hold_environment.hpp"
#include "holder/identity.hpp"
#include "output/human_time.hpp"
#include "output/stdout.hpp"
#include "supervise/signals.hpp"
#include "util/exit_status.hpp"
#include "util/fatal.hpp"
#include "util/interrupt_set.hpp"
#include "util/text/wall_time.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

using std::chrono::seconds;

constexpr Duration k_local_release = seconds(5);

bool is_kept(const AcquireRequest& request) {
  return request.keeper && !request.maintenance;
}

// One acquisition for a shell, from the resolved settings to the code that the shell has to evaluate.
class ShellAcquisition {
 public:
  ShellAcquisition(const AcquireRequest& request, const Context& context, SignalReader& signals,
                   const ProcessHandle& shell)
      : request_(request),
        settings_(context.settings),
        signals_(signals),
        shell_(shell),
        fallback_policy_(context) {}

  Result<ExitResult> run() {
    KLOCK_CHECK(prepare());
    InterruptSet interrupts;
    KLOCK_CHECK(interrupts.add(signals_.fd()));
    KLOCK_CHECK(interrupts.add(shell_.fd()));
    KLOCK_TRY(acquisition, fallback_policy_.acquire_or_fall_back(
                               {claim_}, [&] { return acquire(interrupts.interrupt()); }));
    const auto* lease = std::get_if<Lease>(&acquisition);
    if (lease == nullptr) return not_acquired(acquisition);
    if (fallback_policy_.is_locked())
      context().explain(name(), "acquired, fence " + std::to_string(lease->fence));
    tell_flaws(context(), name(), *lease);
    if (shell_.has_ended()) {
      release(*lease);
      return interruption(SIGHUP);
    }
    if (claim_.detached) {
      if (auto told = tell_shell(*lease); !told) {
        release(*lease);
        return Unexpected(std::move(told).error());
      }
      tell_person(*lease);
      return ExitResult{k_exit_ok};
    }
    return hand_over(*lease);
  }

  // The context of the configured store, or of the fallback once there is one.
  const Context& context() const { return fallback_policy_.context(); }

 private:
  Status prepare() {
    if (settings_.conflict_exit_code.value == k_exit_ok)
      return failure(ErrorKind::usage, settings_.conflict_exit_code.source() +
                                           " 0 would let the shell continue without the lock");
    KLOCK_TRY(claim, make_claim(request_, context()));
    KLOCK_TRY(signal, stop_signal(settings_));
    KLOCK_TRY(pool, Pool::make(request_, settings_));
    pool_ = std::move(pool);
    signal_ = signal;
    claim_ = std::move(claim);
    claim_.ttl = request_.maintenance.value_or(settings_.ttl.value);
    claim_.detached = !is_kept(request_);
    claim_.reclaim = !claim_.detached && settings_.on_gone.value == OnGone::reclaim;
    claim_.for_script = true;
    claim_.who =
        describe_self(request_.maintenance ? "maintenance" : shell_.program(), settings_.message.value);
    claim_.who.is_reader = claim_.mode == Mode::shared;
    claim_.who.maintenance = request_.maintenance.has_value();
    // The store shows the shell's pid, which is the one that an administrator should look for. A detached
    // hold has none, because it outlives the shell.
    claim_.who.pid = claim_.detached ? 0 : shell_.pid();
    await_deferred_release(context(), locks());
    has_room_for_token_ = make_room_for_token();
    return context().store->accepts(claim_);
  }

  Result<AcquireResult> acquire(Interrupt interrupt) {
    const Instant begun = BootClock::now();
    WaitPolicy policy = wait_policy(settings_, begun);
    fallback_policy_.observe(policy);
    policy.is_own = [this](const Busy& busy) {
      if (pool_) return pool_->is_own(context(), claim_, without_token_);
      return without_token_.is_in_the_way(context(), claim_, busy);
    };
    policy.is_overdue = [&](Busy& busy) {
      if (pool_) return pool_->is_overdue(context(), claim_.mode, overdue_, busy);
      return overdue_.check(context(), claim_, busy, interrupt);
    };
    const std::vector<Token> ours = ancestor_tokens();
    if (policy.wait && !ours.empty()) {
      // Waiting for our own hold would never end.
      const auto states = policy.make_contact(
          [&](Instant deadline) { return context().store->inspect_each(locks(), deadline, interrupt); });
      own_ = states && std::ranges::all_of(*states, [&](const LockState& state) {
               return is_among(state.holders, ours) && !has_room(state, claim_);
             });
      if (own_) return Busy{};
    }
    WaitProgress progress(context(), request_.name, begun);
    const WaitObserver observer = [&](const Busy& busy) { return std::min(progress(busy), shell_.look()); };
    const auto acquisition =
        pool_ ? pool_->acquire(*context().store, claim_) : context().store->acquire(claim_);
    KLOCK_TRY(result, klock::acquire(*acquisition, policy, interrupt, observer));
    if (!std::holds_alternative<Lease>(result)) return result;
    hold_ = acquisition->take_hold();
    if (pool_) claim_.lock = pool_->asked();
    return result;
  }

  // The locks of which we want one.
  std::vector<LockName> locks() const { return pool_ ? pool_->items() : std::vector{claim_.lock}; }
  // NAME, or with --one-of the item's name once we have one.
  const std::string& name() const { return claim_.lock.as_typed(); }
  int busy_status() const { return settings_.conflict_exit_code.value; }

  ExitResult not_acquired(const AcquireResult& acquisition) {
    if (const auto* busy = std::get_if<Busy>(&acquisition)) {
      if (own_) {
        if (pool_)
          tell("this shell or its caller holds every item already",
               release_command(name() + ":ITEM") + " releases one");
        else
          tell("this shell or its caller holds it already",
               "klock run can join that hold, and " + release_command(name()) + " releases it");
        return {busy_status()};
      }
      if (without_token_.report(context(), request_.name, true, busy_status())) return {busy_status()};
      if (overdue_.found()) return {overdue_.report(context(), request_)};
      report_busy(context(), request_.name, *busy, settings_.wait.value != Duration::zero(), busy_status(),
                  request_.items.size());
      return {busy_status()};
    }
    if (!shell_.has_ended()) return report_interruption(context(), request_.name, signals_);
    context().explain(name(), "the shell ended while klock waited");
    return interruption(SIGHUP);
  }

  Result<ExitResult> hand_over(const Lease& lease) {
    std::unique_ptr<RecoveryProbe> probe;  // set only in the keeper process
    auto keeper = ScriptKeeper::start(
        {context(), name(), *hold_, lease, claim_, [&] { probe = probe_for_recovery(); }}, shell_, signal_);
    if (!keeper) {
      release(lease);
      return Unexpected(std::move(keeper).error());
    }
    KLOCK_CHECK(tell_shell(lease));
    KLOCK_CHECK(keeper->confirm());
    context().explain(name(), "the hold ends with process " + std::to_string(shell_.pid()) + " (" +
                                  claim_.who.program + ")");
    tell_person(lease);
    return ExitResult{k_exit_ok};
  }

  // Runs in the keeper. After a fallback, starts probing whether the store is back. A keeper that went on
  // without any lock then exits.
  std::unique_ptr<RecoveryProbe> probe_for_recovery() {
    return fallback_policy_.probe_for_recovery([this] {
      if (!fallback_policy_.is_locked()) kill(getpid(), SIGTERM);
    });
  }

  void tell(const std::string& what, const std::string& hint) const { context().tell(name(), what, hint); }

  std::string release_command(const std::string& lock) const {
    return context().command("release", lock_arguments(lock, request_.key));
  }

  void release(const Lease& lease) {
    const Instant limit = std::min(lease.deadline, BootClock::now() + k_local_release);
    static_cast<void>(hold_->release({EventKind::gave_up}, limit, {}));
  }

  Status tell_shell(const Lease& lease) {
    fallback_policy_.tell_fallback();
    if (!has_room_for_token_)
      tell("warning: KLOCK_HELD is full, so this shell loses the token of an earlier hold",
           "release some locks first");
    std::string text;
    const pid_t owner = claim_.detached || request_.pid ? 0 : shell_.pid();
    for (const auto& [variable, value] :
         variables_with_place(request_, settings_, {claim_}, fallback_policy_.fallback(), lease.fence, owner))
      text += shell_export(variable, value, request_.shell);
    // Only a detached hold has a fixed end. Otherwise unset KLOCK_UNTIL, which an earlier hold may have set.
    const bool ends = claim_.detached && fallback_policy_.is_locked();
    text += ends ? shell_export("KLOCK_UNTIL", std::to_string(end_of(lease)), request_.shell)
                 : shell_unset("KLOCK_UNTIL", request_.shell);
    if (!claim_.detached) text += init_trap(shell_.pid(), signal_, request_.shell);
    if (owner != 0) text += owner_check(owner, request_.name, request_.shell);
    auto told = write_stdout(text);
    if (told)
      fallback_policy_.log_fallback();
    else
      told.error().hint = "the lock is released again";
    return told;
  }

  // Tells a user at a terminal how to release the hold. No shell evaluates our output there, so a plain
  // `klock release` will not find the token. The message contains the token, so it is printed only to a
  // terminal, never to a log file.
  void tell_person(const Lease& lease) const {
    if (!fallback_policy_.is_locked() || isatty(STDOUT_FILENO) == 0 || isatty(STDERR_FILENO) == 0) return;
    // Our terminal may be one that `su --pty` has made, and whose content goes into a pipe.
    if (find_output_reader(ancestor_processes()).is_piped) return;
    tell("held until " + describe_end_of(lease),
         "to release it: KLOCK_TOKEN=" + token_text({claim_.token, fallback_policy_.fallback()}) + " " +
             release_command(name()));
    if (request_.maintenance) return;
    const char* const usual = request_.shell == Shell::fish
                                  ? "set lock (klock acquire ...); and eval $lock; or exit"
                                  : "lock=$(klock acquire ...) && eval \"$lock\" || exit";
    context().say.tell(about(request_.name, "the variables above are not set in this shell", {},
                             std::string("next time use ") + usual));
  }

  std::string describe_end_of(const Lease& lease) const {
    if (!claim_.detached)
      return (request_.pid ? "process " + std::to_string(shell_.pid()) : "this shell") + " ends";
    const auto length = std::chrono::floor<Milliseconds>(claim_.ttl);
    const auto age = std::chrono::floor<Milliseconds>(BootClock::now() - lease.acquired_at);
    return local_time(wall_ms() + (length - age).count()) + ", for " + human_duration(length);
  }

  // The Unix time until which an unrenewed lease is sure to last. The first second of a lease counts in full,
  // so that the allowance for drift does not round a lease of one second down to the past.
  std::int64_t end_of(const Lease& lease) const {
    const Instant end =
        std::clamp(lease.deadline, lease.acquired_at + std::min<Duration>(claim_.ttl, seconds(1)),
                   lease.acquired_at + claim_.ttl);
    return std::chrono::floor<seconds>(std::chrono::microseconds(wall_us()) + (end - BootClock::now()))
        .count();
  }

  const AcquireRequest& request_;
  const Settings& settings_;
  SignalReader& signals_;
  const ProcessHandle& shell_;
  FallbackPolicy fallback_policy_;
  int signal_ = SIGTERM;
  Claim claim_;
  std::unique_ptr<Pool> pool_;  // with --one-of
  std::unique_ptr<Hold> hold_;
  bool own_ = false;  // an inherited token shows that this shell or its caller holds the lock already
  bool has_room_for_token_ = true;  // in KLOCK_HELD
  Overdue overdue_;
  SelfDeadlockCheck without_token_{SelfDeadlockCheck::Purpose::acquire, Interrupt{signals_.fd()}};
};

// Returns the process that owns the hold: that of --pid, or else the calling shell. A hold without a keeper
// needs no owner, so if its shell cannot be found, this process stands in.
Result<ProcessHandle> find_shell(const AcquireRequest& request) {
  if (request.pid) return ProcessHandle::open(*request.pid);
  auto shell = calling_shell();
  return shell || is_kept(request) ? std::move(shell) : ProcessHandle::open(getpid());
}

ExitResult acquire_for_shell(const AcquireRequest& request) {
  const auto fail = [&](const Error& error) {
    return ExitResult{report_failure(request.flags, request.name, error)};
  };
  auto signals = SignalReader::open();
  if (!signals) return fail(signals.error());
  // Find the shell first, while our parent is still the process that called us.
  const auto shell = find_shell(request);
  if (!shell) return fail(shell.error());
  const auto context = open_context(request.flags, "acquire", request.key.has_value());
  if (!context) return fail(context.error());
  ShellAcquisition acquisition(request, *context, *signals, *shell);
  const auto end = acquisition.run();
  return end ? *end : ExitResult{acquisition.context().fail(request.name, end.error())};
}

}  // namespace

int acquire(const AcquireRequest& request) {
  set_fatal_output(shell_failure(k_exit_internal, request.shell));
  const ExitResult end = acquire_for_shell(request);
  // A write error is ignored: the reader may be gone, and the exit status reports the failure too.
  if (end.status != k_exit_ok) static_cast<void>(write_stdout(shell_failure(end.status, request.shell)));
  if (end.die_of != 0) die_of(end.die_of);
  return end.status;
}

}  // namespace klock
