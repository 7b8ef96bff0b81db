// SPDX-License-Identifier: MIT
// The part of FlockInvocation that hands the hold to a keeper, for as long as other processes have the file.
#include "app/flock/flock_invocation.hpp"
#include "app/flock/flock_keeper.hpp"
#include "app/run/plan.hpp"
#include "flock/own_lock.hpp"
#include "holder/hold_environment.hpp"
#include "holder/hold_label.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "proc/survivors.hpp"
#include "supervise/stop_margins.hpp"
#include "util/exit_status.hpp"
#include "util/system_calls.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <algorithm>
#include <cerrno>

namespace klock {
namespace {

constexpr Duration k_time_to_confirm = std::chrono::seconds(1);
constexpr Duration k_wake_interval = std::chrono::milliseconds(100);

// Whether `caller` has `lock`, most likely at the descriptor `fd`, or may have it unseen.
bool may_have_lock(const ProcessFacts& caller, const FileLock& lock, int fd) {
  if (caller.is_hidden()) return is_shell(caller) && !is_interactive_shell(caller);
  return lock_of_descriptor(caller.pid, fd) == lock ||
         std::ranges::count(users_of(lock.file, caller.pid, Descriptors::low), lock, &FileLockUser::lock) > 0;
}

// Returns `shell` and those of its ancestors for which it may have locked the descriptor `fd`, innermost
// first. A subshell or helper may have called us for a script that has opened the descriptor.
std::vector<ProcessFacts> takers_from(pid_t shell, int fd) {
  if (shell == 0) return {};
  std::vector<ProcessFacts> takers{facts_of(shell).value_or(ProcessFacts{.pid = shell, .name = {}})};
  const auto lock = lock_of_descriptor(shell, fd);
  for (pid_t pid = lock ? takers.back().parent : 0; pid != 0;) {
    const auto caller = facts_of(pid);
    // hidepid leaves only the process session to tell a script from the daemon that has started the job.
    if (!caller && pid != 1 && getsid(pid) == getsid(shell)) takers.push_back({.pid = pid, .name = {}});
    if (!caller) break;
    pid = caller->parent;
    if (caller->is_hidden() && is_wrapper(*caller)) continue;
    if (!may_have_lock(*caller, *lock, fd)) break;
    takers.push_back(*caller);
    if (caller->is_hidden()) break;
  }
  return takers;
}

// Whether the store denies the hold, which it may have lost since the last renewal. An outage is no denial.
bool is_denied(HeldLock& lock, const Claim& claim) {
  const Instant now = BootClock::now();
  if (lock.lease.deadline == k_never || now >= lock.lease.deadline) return false;
  const Instant limit = now + std::min(k_time_to_confirm, (lock.lease.deadline - now) / 4);
  const auto denies = [](const Result<Renewal>& state) {
    return state && (std::holds_alternative<NotMine>(*state) || std::holds_alternative<Gone>(*state));
  };
  const bool is_lost =
      denies(lock.hold->confirm(limit, {})) && (!claim.reclaim || denies(lock.hold->renew(limit, {})));
  lock.hold->prepare_fork();  // for the keeper's guard
  return is_lost;
}

}  // namespace

Error FlockInvocation::become_keeper_of(const Context& context, HeldLock& lock, const Claim& claim,
                                        pid_t shell, const Fd& ready) {
  const Token& token = claim.token;
  // Without a likely user the keeper would search all processes of the host.
  const auto heir = std::ranges::find_if(left_behind_, [this](const ProcessFacts& one) {
    return !is_guard(one) && lock_of_descriptor(one.pid, fd()) == lock_;
  });
  const pid_t user = shell == 0 && heir != left_behind_.end() ? heir->pid : shell;
  LockWatch watch(file_.proc_path(), path_, {user, fd(), lock_.value_or(FileLock{})}, {place(), token.id()},
                  std::exchange(probe_, std::nullopt));
  const bool is_fallback = context.store->url() != context_.store->url();
  KeeperSocket socket(name_, watch.lock(), is_fallback ? fallback_place() : place(), token.id());
  if (shell != 0 && context.store->capabilities().leases && kill(shell, 0) != 0 && errno == EPERM)
    context.tell(
        request_.name,
        "klock cannot stop pid " + std::to_string(shell) + " if the lease is lost: it runs as another user",
        "run klock as that user");
  if (context.store->capabilities().leases && watch.has_to_guess())
    context.tell(
        request_.name,
        "klock can neither rely on /proc/locks nor open the file, so the lock may end early for other hosts",
        "make the file readable for this user");
  const bool is_unknown = (shell == 0 || !is_our_proc()) && file_.is_inherited();
  LockedFile work({watch, socket, is_unknown ? std::nullopt : std::optional(takers_from(shell, fd())),
                   left_behind_, stop_signal_, kill_after_within_lease(context.settings), is_host_only()});
  // A nested klock reads these variables.
  const Fd shown = show_variables({"KLOCK_NAME=" + name_, "KLOCK_HELD=" + held_tokens({token}),
                                   k_taker_variable + ("=" + std::to_string(shell))});
  file_.close();
  if (file_.is_inherited()) fcntl(fd(), F_SETFD, 0);  // the keeper closes only what is not close-on-exec
  give_back_ = !is_host_only();                       // unlocks the file if keep_hold() fails
  // A message may have blocked for long. Work that has begun needs its keeper all the more then.
  const Status lasts =
      command_of(request_).empty() && exclusive_.empty() ? check_lease_lasts(lock.lease) : Status();
  Error error =
      lasts ? keep_hold({context, lock.name, *lock.hold, lock.lease, claim, {}, lock.succeeded}, work, ready)
            : lasts.error();
  work.close();
  return error;
}

// Returns whether our descriptor still has a lock, for which the hold stands from now on. That lock may
// differ from the one that we took: the command may have called plain flock(1), and a container forgets a
// dead locker. But if another klock is just taking that lock, it gets a hold of its own, and may wait for
// ours.
bool FlockInvocation::follow_lock() {
  const auto now = lock_of_descriptor(0, fd());
  if (!now || (now != lock_ && is_being_taken(*now))) return false;
  lock_ = now;
  return true;
}

bool FlockInvocation::may_keep_lock(const ProcessFacts& process) const {
  // The hold of a removed file ends with the command.
  if (struct stat file{}; !file_.is_inherited() && fstat(fd(), &file) == 0 && file.st_nlink == 0)
    return false;
  return !lock_ || file_.is_inherited() || !hidden_among({process}).empty() ||
         !users_of(lock_->file, living_thread_of(process.pid)).empty();
}

bool FlockInvocation::is_left_to_others(bool was_stopped) {
  if (file_.is_inherited()) return lock_ && !has_keeper_;
  if (request_.close) return false;
  // Orphans of the command become our children. If we could not become a subreaper, we cannot rule orphans
  // out, and a keeper has to search for them.
  if (may_have_descendants()) return true;
  // The command may also have sent the descriptor over a socket, as ssh and tmux do with theirs.
  return (was_stopped || !is_host_only()) && file_.reopen_and_check_for_copies();
}

// With `may_refuse`, the keeper does not take over a hold that is lost, and HeldLock::lost says so.
bool FlockInvocation::start_keeper(const Context& context, HeldLock& lock, const Claim& claim,
                                   bool may_refuse) {
  lock.thread->join();
  lock.hold->prepare_fork();
  auto keeper = KeeperFork::make();
  if (keeper && keeper->pid == 0) {
    if (may_refuse && is_denied(lock, claim)) _exit(k_exit_lost);
    become_keeper_of(context, lock, claim, caller_, keeper->socket);
    _exit(k_exit_system);
  }
  if (!keeper) return false;
  // The child has no guard yet that would wake it if it were frozen.
  while (wait_ready(keeper->socket.get(), POLLIN, BootClock::now() + k_wake_interval, {}) == Ready::timeout)
    kill(keeper->pid, SIGCONT);
  const std::optional<int> status = keeper->await();
  lock.lost = status == W_EXITCODE(k_exit_lost, 0);
  return !status;
}

bool FlockInvocation::hand_over_in_guard(const Context& context, const Claim& claim, Instant deadline) {
  if (!context.store->capabilities().leases || !follow_lock()) return false;
  if (!file_.is_inherited() && !file_.reopen_and_check_for_copies()) return false;
  left_behind_ = all_descendants(getpid());
  HeldLock lock{claim.lock.name, context.store->attach(for_attached_hold(claim))};
  const Instant now = BootClock::now();
  const auto renewal = lock.hold->renew(std::min(context.deadline(), now + (deadline - now) / 2), {});
  const auto* renewed = renewal ? std::get_if<Renewed>(&*renewal) : nullptr;
  // Without a renewal the keeper is needed all the more: it stops the work in time, and says why.
  lock.lease = {.acquired_at = now, .deadline = renewed != nullptr ? renewed->deadline : deadline};
  static_cast<void>(lock.hold->set_command_started(true));
  if (start_keeper(context, lock, claim, false)) return true;
  file_.unlock();
  return false;
}

// Nobody will renew the lease, so for those who still have the file it is as good as lost.
void FlockInvocation::end_without_keeper(const HeldLock& lock, CommandOutcome& end) {
  // Without descendants, is_left_to_others() has found a copy of the descriptor already.
  if (!lock.lost && !file_.is_inherited() && may_have_descendants() && !file_.reopen_and_check_for_copies())
    return;
  end.lost =
      lock.lost ? "the lock was not ours any more when the command ended" : "its keeper could not start";
  if (context_.settings.on_lost.value != OnLost::stop) return;
  if (stop_left_behind(lock.lease.deadline - k_usual_kill_margin)) end.outlasted = stop_signal_;
  give_back_ = file_.is_inherited();
}

// Our callers learn of a stop from the exit status, but the rest of our pipeline and the script's jobs do
// not.
void FlockInvocation::warn_of_other_users(CommandOutcome& end) const {
  const std::vector<ProcessFacts> callers = ancestor_processes();
  std::vector<ProcessFacts> others;
  for (const FileLockUser& user : users_of(*lock_, Descriptors::low, fd()))
    if (auto other = facts_of(user.pid);
        other && std::ranges::count(callers, user.pid, &ProcessFacts::pid) == 0)
      others.push_back(*std::move(other));
  const auto warning = warn_of_surviving_steps(outside_inner_runs(std::move(others)));
  if (!warning) return;
  context_.tell(request_.name, warning->what,
                "to have it stopped too, lock the descriptor on a line of its own");
  if (end.survivor.empty()) end.survivor = warning->what;
}

bool FlockInvocation::hand_over(const Context& context, HeldLock& lock, const Claim& claim,
                                CommandOutcome& end, std::unique_ptr<GuardedCommand>& command) {
  const bool has_lock = follow_lock();
  // A time limit ends the command, but not the lock of the caller, who may go on under it.
  const bool caller_keeps_lock = end.stopped == StopCause::max_hold && file_.is_inherited();
  const bool was_stopped = (end.stopped != StopCause::none && !caller_keeps_lock) || end.stop_request ||
                           (lock.lost && context.settings.on_lost.value == OnLost::stop);
  if (!command->is_guard_staying() || was_stopped || !has_lock || lock.lost || !passes_file())
    command.reset();
  if (!is_left_to_others(was_stopped)) return false;
  const auto warn = [&](const char* why) {
    context.tell(request_.name, why, "other hosts can take the lock while the file is still locked here");
    return false;
  };
  if (!lock_ || (!has_lock && !is_descriptor_shown(fd()))) {
    file_.close();
    const bool is_locked = context.store->capabilities().leases && LockProbe(path_).is_locked(true) != false;
    return is_locked && warn("the command has left a process behind, and a keeper needs /proc");
  }
  if (was_stopped) {
    const Instant deadline = lock.lease.deadline;
    if (stop_left_behind(deadline == k_never ? k_never : deadline - k_usual_kill_margin))
      end.outlasted = stop_signal_;
    give_back_ = file_.is_inherited();
    if (give_back_) {
      warn_of_other_users(end);
      return false;
    }
    // The stop has missed a process whose descriptors /proc does not show. A keeper can stop a hidden child.
    const bool has_hidden_child = !hidden_among(all_descendants(getpid())).empty();
    if ((lock.lost || !has_hidden_child) && (is_host_only() || !file_.reopen_and_check_for_copies()))
      return false;
    if (lock.lost)
      return warn("the command has left a process behind that /proc hides, and that still has the file");
  }
  if (lock.lost || !has_lock) return false;
  left_behind_ = all_descendants(getpid());
  const bool is_kept = start_keeper(context, lock, claim, true);
  command.reset();
  if (!is_kept && is_host_only()) return warn("cannot start the keeper");
  if (!is_kept) {
    end_without_keeper(lock, end);
    return false;
  }
  // The caller of --fd would go on to its next step before the keeper has found the loss.
  if (file_.is_inherited() && BootClock::now() >= lock.lease.deadline)
    end.lost = "it ended before the keeper had started";
  // If no other process has the file after all, wait for the keeper's release, so that the store is free
  // before we exit.
  close_file();
  if (!file_.is_inherited()) await_keeper_of(*lock_);
  return true;
}

bool FlockInvocation::stop_left_behind(Instant deadline) const {
  if (!lock_ || (file_.is_inherited() && !may_have_descendants())) return false;
  const auto users = [this, &lock = *lock_](Descriptors which) {
    std::vector<FileLockUser> found = users_of(lock, which, fd());
    // While the locker lives, a lock without one is another reader's.
    const bool has_locker = lock.locker == klock_ && getppid() == klock_;
    std::erase_if(found, [&](const FileLockUser& user) {
      return user.pid == klock_ || (has_locker && user.lock.locker == 0);
    });
    if (!file_.is_inherited()) return found;
    // An inherited descriptor belongs to the caller, which we do not stop: the exit status tells the caller
    // what has happened.
    const std::vector<ProcessFacts> ours = all_descendants(getpid());
    std::erase_if(found, [&](const FileLockUser& user) {
      return std::ranges::count(ours, user.pid, &ProcessFacts::pid) == 0;
    });
    return found;
  };
  StopPlan plan = stop_plan_for_file(users, stop_signal_, context_.settings.kill_after.value);
  plan.known = all_descendants(getpid());
  std::erase_if(plan.known,
                [this](const ProcessFacts& one) { return lock_of_descriptor(one.pid, fd()) != lock_; });
  ProcessStop stop(std::move(plan));
  for (Instant next = stop.tend(deadline); stop.any_alive() && !stop.is_stuck(); next = stop.tend(deadline))
    sleep_until(next, {});
  return stop.outlasted() != 0;
}

}  // namespace klock
