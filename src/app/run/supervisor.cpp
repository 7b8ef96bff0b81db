// SPDX-License-Identifier: MIT
#include "app/run/supervisor.hpp"

#include "app/locking/lease_advice.hpp"
#include "app/stop/unstoppable.hpp"
#include "supervise/signal_permission.hpp"
#include "supervise/terminal.hpp"
#include "util/signal_set.hpp"
#include "util/system_calls.hpp"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

namespace klock {
namespace {

using std::chrono::milliseconds;

// How often lock files are checked until the renewal threads start: a removed file would let others in.
constexpr Duration k_file_check_pause = milliseconds(50);
constexpr std::size_t k_most_untold = 100;

}  // namespace

Supervisor::Supervisor(GuardedCommand& command, LockSet& locks, SignalReader& signals, const Context& context)
    : command_(command),
      signals_(signals),
      locks_(locks),
      name_(locks.first().name),
      hold_fds_(locks.descriptors()),
      context_(context),
      messages_(context, k_most_untold),
      next_resume_(BootClock::now() + k_resume_guard) {
  const auto on_extended = [this](Instant deadline) {
    command_.extend(deadline);
    command_.keep_open(hold_fds_);  // the renewal may have replaced a removed lock file
  };
  locks_.plan_renewals({on_extended, kill_after_within_lease(settings_)});
  renewing_from_ = locks_.start_due();
}

Status Supervisor::prepare() {
  // If Suspension::open() fails, Ctrl-Z still suspends klock, but without the warning about the lease.
  if (auto suspension = Suspension::open()) suspension_.emplace(*std::move(suspension));
  Status reserved = locks_.reserve_threads();
  if (!reserved) reserved.error().what += "; the command was not started";
  return reserved;
}

Result<CommandOutcome> Supervisor::run(bool warned) {
  warned_ = warned;
  if (!may_signal_all()) next_unstoppable_check_ = BootClock::now() + unstoppable_pauses_.next();
  for (std::vector<pollfd> fds;;) {
    fds = {{signals_.fd(), POLLIN, 0},
           {command_.event_fd(), POLLIN, 0},
           {suspension_ ? suspension_->fd() : -1, POLLIN, 0},
           {next_resume_ == k_never ? child_signals_.get() : -1, POLLIN, 0},
           messages_.wanted()};
    for (const int fd : locks_.event_fds()) fds.push_back({fd, POLLIN, 0});
    if (poll_or_fail(fds, poll_timeout(next_due())) < 0)
      return system_failure("cannot wait for the command", errno);
    if (fds[0].revents != 0) on_signals();
    if (fds[2].revents != 0) on_suspension();
    if (std::any_of(fds.begin() + 5, fds.end(), [](const pollfd& fd) { return fd.revents != 0; }))
      on_renewal_events();
    if (fds[1].revents != 0) {
      KLOCK_TRY(ended, on_command_event());
      if (ended) return finish();
    }
    const Instant now = BootClock::now();
    if (now >= renewing_from_)
      start_renewing();
    else if (has_unwatched_files())
      check_files();
    if (now >= next_unstoppable_check_) check_for_unstoppable();
    tell_overlap();
    messages_.flush();
    if (fds[3].revents != 0) next_resume_ = now + k_resume_guard;
    if (now >= next_resume_) resume_guard();
  }
}

// Wakes the guard in case it is frozen. After the first call only a SIGCHLD leads to another, so that an idle
// holder can sleep.
void Supervisor::resume_guard() {
  const sigset_t child = only(SIGCHLD);
  if (!child_signals_) child_signals_.reset(signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK));
  const timespec at_once{};
  sigtimedwait(&child, nullptr, &at_once);
  command_.resume_guard();
  next_resume_ = child_signals_ ? k_never : BootClock::now() + k_resume_guard;
}

Instant Supervisor::next_due() const {
  const Instant files = has_unwatched_files() ? BootClock::now() + k_file_check_pause : k_never;
  return std::min({renewing_from_, next_resume_, next_unstoppable_check_, files});
}

void Supervisor::check_files() {
  locks_.poll_now();
  on_renewal_events();
}

void Supervisor::start_renewing() {
  renewing_from_ = locks_.start_renewing() ? k_never : BootClock::now() + k_start_again;
  on_renewal_events();
}

void Supervisor::check_for_unstoppable() {
  if (const pid_t pid = warned_ ? 0 : command_.find_unstoppable(); pid != 0) {
    warned_ = true;
    const Warning warning = warn_of_process(pid);
    messages_.tell(name_, warning.what, warning.hint);
  }
  next_unstoppable_check_ = warned_ ? k_never : BootClock::now() + unstoppable_pauses_.next();
}

void Supervisor::on_refusal(const SignalDenied& refusal) {
  if (refusal.of == SignalDenied::Of::stop) {
    warned_ = end_.stop_refused = true;
    start_renewing();  // with a dead guard, we do not return to run() until the command ends
  }
  const Warning warning = warn_of_denied_signal(refusal);
  messages_.tell(name_, warning.what, warning.hint);
}

// If a lock is lost and the command could not be stopped, warns of that once. The warning cannot wait for the
// outcome, which is reported only when the command has ended.
void Supervisor::tell_overlap() {
  const auto lost = std::ranges::find(locks_.held(), true, &HeldLock::lost);
  if (!end_.stop_refused || lost == locks_.held().end() || !std::exchange(may_tell_overlap_, false)) return;
  messages_.tell(lost->name, "the lock is lost, and the command still runs",
                 "the next holder may run at the same time");
}

void Supervisor::on_suspension() {
  // `command_` suspends us in turn, once the command is suspended.
  if (command_.suspend_by_terminal()) return static_cast<void>(suspension_->take());
  // SIGTSTP stays pending while we print the warning, so that an early SIGCONT still cancels the suspension.
  tell_suspension();
  obey_pending(SIGTSTP);
}

void Supervisor::tell_suspension() const {
  if (end_.lost.empty()) tell_of_suspension(context_, name_, command_.safe_until());
}

void Supervisor::on_signals() {
  while (const auto signal = signals_.take()) {
    const int number = static_cast<int>(signal->ssi_signo);
    if (end_.asked_to_end == 0 && asks_to_end(number)) end_.asked_to_end = number;
    // The terminal has sent such a signal to the command too, so the guard does not pass it on.
    if (asks_to_end(number) && signal->ssi_code == SI_KERNEL) end_.passed_on = number;
    command_.forward(*signal);
  }
}

void Supervisor::on_renewal_events() {
  for (const HeldLocks::Event& event : locks_.take_events())
    std::visit([&](const auto& one) { on(event.lock, one); }, event.what);
}

void Supervisor::on(HeldLock& lock, const Lost& lost) {
  const bool is_stopping = end_.stop_request && end_.lost.empty();
  end_.record_loss(lock.name, lock.lease, lost);
  if (is_stopping || settings_.on_lost.value == OnLost::stop) return command_.stop(StopCause::lost);
  messages_.tell(lock.name, warn_of_ignored_loss(describe_loss(lost)).what);
}

void Supervisor::on(HeldLock& lock, const StopAsked& asked) {
  end_.record_stop_request(lock.name, asked.request);
  command_.stop(StopCause::forced);
}

void Supervisor::on(HeldLock& lock, const Trouble& trouble) {
  if (trouble.deadline != k_never) check_for_unstoppable();
  std::string hint = "trying again";
  if (settings_.on_lost.value == OnLost::stop)
    hint = warned_ ? describe_countdown("the lock is lost", trouble.deadline)
                   : describe_countdown("the command is stopped", command_.safe_until());
  const Warning warning = warn_of_trouble(trouble, hint);
  messages_.tell(lock.name, warning.what, warning.hint);
}

void Supervisor::on(HeldLock& lock, const Recovered&) {
  messages_.tell(lock.name, k_recovered_text, {});
}

void Supervisor::on(HeldLock& lock, const Reclaimed&) {
  messages_.tell(lock.name, k_reclaimed_text, {});
}

// Handles the command's pending events. Returns true if the command has ended, or could not be started.
Result<bool> Supervisor::on_command_event() {
  for (;;) {
    KLOCK_TRY(event, command_.next_event([this](const SignalDenied& refusal) { on_refusal(refusal); },
                                         [this] { tell_suspension(); }));
    if (!event) return false;
    if (end_.record_end(*event)) return true;
  }
}

CommandOutcome Supervisor::finish() {
  // These writes may block, and the lease has to last meanwhile for a process that still has a locked file.
  if (command_.is_guard_staying()) messages_.flush(true);
  locks_.stop_renewing();
  on_renewal_events();
  // Check the lock files now, so that the user hears of a removed one: the release would restore it silently.
  if (settings_.on_gone.value == OnGone::reclaim) check_files();
  HeldLock& first =
      *std::ranges::min_element(locks_.held(), {}, [](const HeldLock& lock) { return lock.lease.deadline; });
  // If the guard enforces the deadline, a command that it did not stop has ended in time, however late we
  // hear of the end. With --on-lost warn the guard does not enforce it, so we check the deadline here.
  const bool unwatched = settings_.on_lost.value == OnLost::warn && BootClock::now() >= first.lease.deadline;
  if (end_.lost.empty() && (end_.stopped == StopCause::deadline || unwatched)) {
    // The expiry counts even after a stop request.
    end_.lost = locks_.expire(first).why;
    end_.expired = true;
    end_.has_joined = first.lease.joined;
    end_.lock = first.name;
  }
  messages_.flush(true);
  return std::move(end_);
}

}  // namespace klock
