// SPDX-License-Identifier: MIT
#include "commands/flock_line.hpp"

#include "commands/flock_keeper.hpp"
#include "commands/flock_state.hpp"
#include "commands/plan.hpp"
#include "commands/waiting.hpp"
#include "flock/file_name.hpp"
#include "flock/own_lock.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

#include <fcntl.h>
#include <sys/wait.h>

#include <algorithm>
#include <cerrno>

namespace klock {
namespace {

// Whether a klock beside us has locked this very descriptor, and has no keeper for it yet.
bool is_being_taken(const FileLock& lock) {
  const auto locker = facts_of(lock.locker);
  if (!locker || locker->state == 'Z' || locker->name != facts_of(getpid()).value_or(ProcessFacts{}).name)
    return false;
  const std::vector<ProcessFacts> callers = ancestor_processes();
  return std::none_of(callers.begin(), callers.end(),
                      [&](auto& caller) { return caller.pid == lock.locker; });
}

}  // namespace

FlockLine::FlockLine(const FlockRequest& request, const Context& context, FlockFile& file, int stop_signal)
    : request_(request),
      context_(context),
      file_(file),
      stop_signal_(stop_signal),
      limit_(request.wait ? begun_ + *request.wait : k_never) {}

FlockLine::~FlockLine() {
  if (give_back_) file_.unlock();
}

// Only the store knows since when the file is locked.
bool FlockLine::has_overdue_holder() {
  if (context_.settings.overdue.value == Duration::zero()) return false;
  LockState state;
  if (const auto path = file_.path(); path && !path->empty()) {
    const std::string name = flock_name(*path);
    const LockName lock{name, context_.settings.prefix.value + name};
    state = context_.store->inspect(lock, store_deadline(context_.settings), {}).value_or(LockState{});
  }
  return overdue_.check(context_, state, request_.mode);
}

Result<std::optional<int>> FlockLine::await_file() {
  const auto before = file_.is_inherited() ? lock_of_descriptor(0, fd()) : std::nullopt;
  auto locked = file_.lock(is_shared(), begun_);
  // A change of mode ends the old lock, even if the new one is not granted.
  if (before && before->shared != is_shared()) ask_keeper_of(*before);
  if (locked && !*locked) {
    if (limit_ == k_never && is_held_by_caller(file_identity(file_.proc_path()), is_shared())) {
      context_.say.tell(about(request_.name, "busy: this shell or its caller holds it already", {},
                              "lock the file only once"));
      return request_.busy_status != k_exit_ok ? request_.busy_status : k_exit_no;
    }
    for (bool is_over = limit_ == begun_; locked && !*locked;) {
      if (has_overdue_holder()) return overdue_.report(context_, request_);
      if (is_over) break;
      locked = file_.lock(is_shared(), std::min(limit_, overdue_.next_check()));
      is_over = BootClock::now() >= limit_;
    }
  }
  KLOCK_CHECK(locked);
  if (!*locked) return report_busy_file();
  lock_ = lock_of_descriptor(0, fd());
  return std::nullopt;
}

Result<std::optional<int>> FlockLine::lock_file() {
  for (Backoff looks(std::chrono::milliseconds(1), std::chrono::milliseconds(100));;) {
    KLOCK_TRY(busy, await_file());
    if (busy) return busy;
    if (!lock_ || lock_->locker == getpid()) break;
    // Look again: a klock that has just failed has unlocked the descriptor.
    if (!is_being_taken(*lock_) && lock_ == lock_of_descriptor(0, fd())) break;
    if (BootClock::now() >= std::max(limit_, begun_ + context_.settings.store_timeout.value))
      return report_busy_file();
    sleep_until(BootClock::now() + looks.next(), {});
  }
  if (request_.close) file_.hide_from_command();
  give_back_ = !lock_ || lock_->locker == getpid();
  if (lock_ && !give_back_ && ask_keeper_of(*lock_, place())) return std::nullopt;
  if (!lock_ && file_.is_inherited()) {
    if (!context_.store->has_leases()) return std::nullopt;
    return failure(ErrorKind::system, "/proc does not show the file's lock, so its end would go unnoticed",
                   "use klock flock FILE COMMAND");
  }
  KLOCK_TRY(path, file_.path());
  if (path.empty()) return std::nullopt;
  name_ = flock_name(path);
  settle_keepers(name_, is_shared());
  return std::nullopt;
}

int FlockLine::report_busy_file() const {
  if (request_.verbose || context_.say.verbose()) on_busy({.holder = holder_of_file(file_.proc_path())});
  return request_.busy_status;
}

RunRequest FlockLine::store_request() const {
  RunRequest request = static_cast<const RunRequest&>(request_);
  request.name = name_;
  return request;
}

void FlockLine::fit(WaitPolicy& policy) const {
  policy.wait = BootClock::now() < limit_ && context_.store->has_leases();
  policy.limit = limit_;
  if (!policy.wait || limit_ != k_never) policy.is_own = nullptr;
  // There the file's lock excludes, and we have it.
  if (!context_.store->has_leases()) policy.is_overdue = nullptr;
}

void FlockLine::on_busy(const Busy& busy) const {
  if (!request_.verbose && !context_.say.verbose()) return;
  std::string what = limit_ == begun_ ? "failed to get lock" : "timeout while waiting to get lock";
  if (busy.holder) what += ": held by " + describe_holder(*busy.holder);
  context_.say.tell(about(request_.name, what, context_.store->describe(), {}));
}

void FlockLine::on_acquired() {
  give_back_ = false;
  if (!request_.verbose) return;
  const std::chrono::duration<double> time = BootClock::now() - begun_;
  std::string text = "flock: getting lock took " + std::to_string(time.count()) + " seconds\n";
  if (const auto argv = command_of(request_); !argv.empty()) text += "flock: executing " + argv[0] + "\n";
  static_cast<void>(write_stdout(text));
}

Error FlockLine::become_keeper_of(const Context& context, HeldLock& hold, const std::string& id, pid_t shell,
                                  const Fd& ready) {
  LockWatch watch(file_.proc_path(), {shell, fd(), lock_.value_or(FileLock{})});
  KeeperSocket socket(name_, watch.lock(), place(), id);
  if (shell != 0 && context.store->has_leases() && kill(shell, 0) != 0 && errno == EPERM)
    context.say.tell(about(
        request_.name,
        "klock cannot stop pid " + std::to_string(shell) + " if the lease is lost: it runs as another user",
        context.store->describe(), "run klock as that user"));
  file_.close();
  if (file_.is_inherited()) fcntl(fd(), F_SETFD, 0);  // so that it is closed with the caller's others
  give_back_ = true;                                  // should we get past the next line
  LockedFile work(watch, socket, stop_signal_, kill_after_within_lease(context.settings));
  return keep_hold({context, hold.name, *hold.session, hold.lease, id}, work, ready);
}

bool FlockLine::is_left_to_others() const {
  if (!lock_) return false;
  if (file_.is_inherited()) return true;
  // Orphans of the command become our children.
  siginfo_t child{};
  return !request_.close && waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) == 0;
}

bool FlockLine::hand_over(const Context& context, HeldLock& hold, const std::string& id, const HoldEnd& end) {
  if (!is_left_to_others()) return false;
  if (end.stopped != StopCause::none || end.order) {
    stop_left_behind(hold.lease.deadline);
    give_back_ = file_.is_inherited();
    return false;
  }
  if (hold.lost || !lock_ || lock_of_descriptor(0, fd()) != lock_) return false;
  const pid_t caller = file_.is_inherited() ? getppid() : 0;
  hold.thread->join();
  hold.session->prepare_fork();
  auto keeper = KeeperFork::make();
  if (keeper && keeper->pid == 0) {
    become_keeper_of(context, hold, id, caller, keeper->line);
    _exit(k_exit_system);
  }
  if (!keeper || keeper->await()) {
    context.say.tell(about(request_.name, "cannot start the keeper", context.store->describe(),
                           "other hosts can take the lock while the file is still locked here"));
    return false;
  }
  // If those processes do not have the file after all, the store is free before we end.
  file_.close();
  if (!file_.is_inherited()) ask_keeper_of(*lock_);
  return true;
}

void FlockLine::stop_left_behind(Instant deadline) const {
  // The caller's own descriptor is no reason to stop the caller: the exit status tells it.
  if (!lock_ || file_.is_inherited()) return;
  ProcessStop stop(stop_plan_for_file(*lock_, stop_signal_, context_.settings.kill_after.value));
  for (Instant next = stop.tend(deadline); stop.any_alive() && !stop.is_stuck(); next = stop.tend(deadline))
    sleep_until(next, {});
}

}  // namespace klock
