// SPDX-License-Identifier: MIT
#include "app/keeper/keeper.hpp"

#include "app/holds/blocking_endings.hpp"
#include "app/keeper/caller_stderr.hpp"
#include "app/keeper/keeper_process.hpp"
#include "app/keeper/stop_notice.hpp"
#include "app/locking/lease_advice.hpp"
#include "app/nesting/deferred_release.hpp"
#include "app/stop/process_names.hpp"
#include "holder/hold_label.hpp"
#include "lease/renewer.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/exit_status.hpp"
#include "util/files/descriptors.hpp"
#include "util/system_calls.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <set>

namespace klock {
namespace {

constexpr Duration k_longest_message_time = std::chrono::milliseconds(250);
constexpr Duration k_time_for_late_messages = std::chrono::seconds(2);
constexpr char k_may_have_overlapped[] = "another holder may have run at the same time";

// A stop needs one for its messages, one for its turn to search, and two for reading /proc.
bool can_open_files_for_stop() {
  std::array<Fd, 4> files;
  return std::ranges::all_of(files, [](Fd& file) {
    file.reset(open("/", O_PATH | O_CLOEXEC));
    return file || (errno != EMFILE && errno != ENFILE);
  });
}

class Keeper {
 public:
  Keeper(const KeeperOptions& options, KeptWork& work)
      : options_(options),
        settings_(options.context.settings),
        work_(work),
        deadline_(options.lease.deadline),
        renewer_(options.hold, options.lease, settings_.ttl.value, [this](Instant deadline) {
          deadline_.store(deadline);
          guard_.extend(deadline);
        }) {
    renewer_.set_stop_margin(margins_.stop);
  }

  Status prepare() {
    KLOCK_CHECK(check_calls_for_waiting());
    timer_ = above_stdio(Fd(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK)));
    if (timer_) terminate_ = above_stdio(open_terminate());
    if (!timer_ || !terminate_) return system_failure("the keeper could not start", errno);
    arm_timer(timer_.get(), k_never);  // if a sandbox denies the call, we exit before anybody relies on us
    hold_label_ = above_stdio(label_hold(options_.claim.token.id()));
    if (!hold_label_) return system_failure("the keeper could not start: memfd_create", errno);
    return renewer_.reserve();
  }

  [[noreturn]] void run(const Fd& ready) {
    if (first_process_ != 0) stderr_.forget_unless_used_by(first_process_);
    become_keeper(timer_.get(), [this] { start_guard(); });
    // EPIPE is no failure: if the caller has died, the loop below notices that as the end of the work.
    if (send(ready.get(), "\n", 1, MSG_NOSIGNAL) != 1 && errno != EPIPE) {
      guard_.dismiss();
      _exit(k_exit_system);
    }
    if (options_.begin) options_.begin();
    // Ask now, because the manager's TERM may have ended the shell by the time that ours arrives.
    is_in_service_ = first_process_ != 0 && may_share_cgroup(first_process_);
    for (;;) {
      const bool is_terminated = sleep();
      // The renewals begin before the first check of the work, which may take seconds if it searches /proc.
      if (const Instant now = BootClock::now(); now >= start_at_)
        start_at_ = renewer_.start_or_poll() ? k_never : now + k_start_again;
      if (ended_ == nullptr) ended_ = work_.end(stop_.has_value());
      if (ended_ != nullptr && !stop_ && work_.was_cut_short()) stop(ended_);
      if (!stop_ && options_.lease.deadline != k_never) stderr_.keep_pipe_of(work_.listener_to_keep());
      if (ended_ != nullptr && !stop_) release_and_exit(ended_);
      if (!stop_) let_go_of_stderr();
      if (is_terminated) on_terminate();
      for (const RenewalEvent& event : renewer_.take_events())
        std::visit([this](const auto& one) { on(one); }, event);
      if (BootClock::now() >= stop_time()) stop_for_outage();
      if (stop_) tend_stop();
    }
  }

 private:
  // The messages of a stop that are printed only once.
  enum class Notice { kill, opaque, refusal, survivor };

  // A hold with neither a lease nor descriptors locks nothing.
  void start_guard() {
    const bool has_lease = options_.lease.deadline != k_never;
    std::vector<int> lock_fds = options_.hold.descriptors();
    auto work = work_.for_guard(has_lease);
    if (!work || (!has_lease && lock_fds.empty())) return;
    const auto say = [this](const std::string& what, const std::string& hint) {
      options_.context.tell(options_.name, what, hint);
    };
    guard_.start({.work = *std::move(work),
                  .hold_id = options_.claim.token.id(),
                  .lock_fds = std::move(lock_fds),
                  .output = stderr_,
                  .say = say,
                  .deadline = options_.lease.deadline,
                  .ttl = ttl_,
                  .stops = stops_when_lost(),
                  .margins = margins_});
  }

  // The reader of the inherited standard error must not wait for us longer than for the work. A shell that
  // redirects its standard error for a while keeps the file at another descriptor.
  void let_go_of_stderr() {
    const int before = stderr_.fd();
    if (const pid_t process = work_.main_process(); process != 0 && process == first_process_)
      stderr_.forget_once_closed_by(process);
    else
      stderr_.forget_unless_used_by(process);
    if (stderr_.fd() != before) guard_.forget_stderr();
  }

  // Blocks until there is something to do. Returns true if SIGTERM has arrived.
  bool sleep() {
    const bool goes_on = ended_ == nullptr;
    arm_timer(timer_.get(),
              std::min({start_at_, stop_time(), tend_at_, goes_on ? work_.next_check() : k_never}));
    const std::array<int, 3> work = goes_on ? work_.fds() : std::array{-1, -1, -1};
    std::vector<pollfd> fds{{terminate_.get(), POLLIN, 0}, {guard_.fd(), POLLIN, 0}};
    // poll(2) refuses more entries than the limit of open files, even unused ones.
    for (const int fd : {renewer_.event_fd(), timer_.get(), work[0], work[1], work[2]})
      if (fd >= 0) fds.push_back({fd, POLLIN, 0});
    poll_or_exit(fds, -1);
    if (fds[1].revents != 0) on_guard_gone();
    return fds[0].revents != 0;
  }

  // A new guard cannot be forked safely beside the renewing thread.
  void on_guard_gone() {
    guard_.reap();
    tell("the keeper's guard has died, so a step may outlive the lock if the keeper dies too",
         "find out what has killed lock-guard");
  }

  bool stops_when_lost() const { return settings_.on_lost.value == OnLost::stop; }

  Instant before_deadline(Duration time) const {
    const Instant deadline = deadline_.load();
    return stops_when_lost() && deadline != k_never ? deadline - time : k_never;
  }
  // If no further renewal succeeds, the stop must begin at stop_time(), and the work must be killed at
  // kill_limit().
  Instant stop_time() const { return stop_ ? k_never : before_deadline(margins_.stop); }
  Instant kill_limit() const { return before_deadline(margins_.kill); }

  void on_terminate() {
    signalfd_siginfo signal{};
    const bool is_read = read(terminate_.get(), &signal, sizeof signal) == sizeof signal;
    const auto sender_pid = static_cast<pid_t>(signal.ssi_pid);
    const auto sender = is_read ? facts_of(sender_pid) : std::nullopt;
    // A service manager sends TERM to all processes of a service, and so does `klock run --tree`. The script
    // may still have to tidy up, and to release. If /proc hides the sender, we know the manager as the
    // process that adopts orphans.
    const bool is_manager = sender ? is_init(*sender) || sender->name == k_guard_name
                                   : sender_pid != 0 && (sender_pid == 1 || sender_pid == getppid());
    const bool is_from_klock = sender && is_klock(*sender);
    is_signalled_ |= !is_from_klock;
    if (is_in_service_ && is_manager) return;
    if (!is_from_klock && work_.is_ending()) return;
    terminate_.reset();
    // /proc may hide a `klock release`, but not its notice.
    if (work_.may_release() && (is_from_klock || work_.has_asked_for_release())) return on_klock_release();
    stop("the keeper was sent TERM");
  }

  // Handles a request to release. Releases and exits at once, unless a stop is under way or
  // KeptWork::prepare_release() asks for a stop. A shell's trap may ask for the release while the step that
  // we are stopping still runs; in that case the shell is spared, and the release waits for that step.
  void on_release(const std::string& why) {
    if (!stop_ && !work_.prepare_release([this] { answer_release(); })) release_and_exit(why);
    if (!stop_)
      stop(why);
    else
      stop_->spare_shell();
    ended_ = "the hold was released";
    is_release_awaited_ = true;
  }

  // Lets `klock release` return ahead of the release.
  void answer_release() {
    if (!deferral_) deferral_ = above_stdio(announce_deferred_release(options_.claim.token.id()));
    hold_label_ = label_hold(id_for_deferred_release(options_.claim.token.id()));
  }

  void on_klock_release() { on_release("klock release"); }

  // Whether the work does without the lock already, and so need not be stopped or warned.
  bool is_dismissed() { return !stop_ && work_.has_asked_for_release(); }

  void on(const Trouble& trouble) {
    if (is_dismissed()) return;
    const Instant stop = stop_time();
    tell("the lease can't be renewed just now: " + trouble.error.what,
         stop == k_never ? "trying again" : describe_countdown("the work is stopped", stop));
  }
  void on(const Recovered&) {
    if (!is_dismissed()) tell(k_recovered_text, {});
  }
  void on(const Reclaimed&) {
    if (is_dismissed()) return on_klock_release();
    if (options_.context.store->capabilities().leases) tell(k_reclaimed_text, {});
  }
  void on(const StopAsked& asked) {
    if ((asked.request.released && work_.may_release()) || is_dismissed()) return on_klock_release();
    request_ = asked.request;
    stop(describe_release(asked.request));
  }
  void on(const Lost& lost) {
    lost_ = true;
    if (lost.removed && lost.removed->released && work_.may_release()) {
      if (stop_) return on_klock_release();
      guard_.dismiss();
      hold_label_.reset();
      work_.close();
      exit_after_messages();  // the release is logged, and nothing of ours is left
    }
    const std::string why =
        lost.removed ? describe_release(*lost.removed) : "the lease was lost: " + lost.why;
    if (is_dismissed()) return on_release(why);
    if (lost.removed) return stop(why);
    if (stops_when_lost() || stop_)
      return stop(why, lost.expired ? advise_longer_lease(settings_, options_.lease.joined) : "");
    tell(why, "other hosts can take the lock now (--on-lost warn)");
    release_and_exit(why);
  }

  void stop_for_outage() {
    expired_ = true;
    const std::string why = "the lease could not be renewed in time";
    if (is_dismissed()) return on_release(why);
    stop(why, advise_longer_lease(settings_, options_.lease.joined));
  }

  void stop(const std::string& why, const std::string& advice = {}) {
    if (stop_) return;
    why_ = why;
    guard_.note_stop();
    if (can_open_files_for_stop()) notice_.post();
    is_blind_ = !work_.is_visible() || !can_open_files_for_stop();
    StopPlan plan = work_.stop_plan();
    std::string hint = work_.describe_stop();
    const auto init = work_.main_process() == 1 ? facts_of(1) : std::nullopt;
    if (init && !init->catches(plan.shell != nullptr ? plan.shell_signal : plan.signal))
      hint += "; but process 1 ignores signals and may go on, so start the container with an init";
    if (is_blind_) hint += "; /proc does not show what it has started, so that may still run";
    // Print before signalling, so that the message appears before the output of the shell's trap.
    tell(why, advice.empty() ? hint : hint + "; " + advice);
    plan.on_shell_overdue = [this] {
      tell_once(Notice::kill, "this shell has not ended in time",
                work_.main_process() == 1 ? "process 1 cannot be killed, so only its steps are"
                                          : "it is sent SIGKILL");
    };
    stop_.emplace(std::move(plan));
  }

  std::string describe_opaque_step() const {
    return "/proc hides process " + std::to_string(stop_->opaque()) + " and may hide its children";
  }

  void tend_stop() {
    tend_at_ = stop_->tend(kill_limit());
    // The shell's trap may be waiting for the release of another lock.
    if (!stop_->has_steps_of(first_process_)) notice_.withdraw();
    if (stop_->opaque() != 0 && !is_blind_)
      tell_once(Notice::opaque, describe_opaque_step(), "those may still run after the stop");
    if (ended_ != nullptr && !stop_->any_alive())
      release_and_exit(is_blind_ ? why_ + "; /proc did not show what the shell had started" : why_);
    if (stop_->refused() != 0 && !told_.contains(Notice::refusal)) {
      const Warning warning = warn_of_denied_signal({stop_->refused(), SIGKILL, SignalDenied::Of::stop});
      tell_once(Notice::refusal, warning.what, warning.hint);
    }
    if (stop_->is_stuck() && !stop_->any_alive() && !told_.contains(Notice::survivor) &&
        work_.goes_on_unseen())
      tell_once(Notice::survivor, "a process that /proc hides still has the file, and klock cannot stop it",
                lost_ || expired_ ? "other hosts can take the lock while it runs, so end it yourself"
                                  : "the lock stays held until that process ends");
    if (stop_->is_stuck() && lost_) release_and_exit(why_);
  }

  void tell_once(Notice notice, const std::string& what, const std::string& hint) {
    if (told_.insert(notice).second) tell(what, hint);
  }

  // Prints a message on the work's standard error. A message must never delay a stop, so the write has a
  // deadline. Once a stop has begun, we keep the work's standard error open, so that later messages arrive
  // even after its processes have died.
  void tell(const std::string& what, const std::string& hint) {
    const auto write = [say = options_.context.say,
                        text = about(options_.name, what, options_.context.store->describe(), hint)] {
      say.tell(text);
    };
    const Duration time = std::min(k_longest_message_time, ttl_ / 10);
    stderr_.write(work_.listeners(), write, !why_.empty(), timer_.get(), BootClock::now() + time);
  }

  void release(EndPlan plan) {
    if (!terminate_) terminate_ = open_terminate();
    const auto on_unanswered = [this] {
      if (!stop_) stderr_.keep_pipe_of(0);  // further tries may take many seconds
    };
    BlockingEndings endings({options_.context.store.get(), Interrupt{terminate_.get()}, {}, on_unanswered},
                            Patience::in_background(settings_));
    HoldEnding& ending = endings.add(&options_.hold, options_.claim, options_.lease, std::move(plan));
    ending.on_renewed(deadline_.load());
    if (is_signalled_) endings.on_signal();
    endings.finish();
    const HoldOutcome& outcome = ending.outcome();
    if (outcome.reclaimed) on(Reclaimed{});
    // Do not warn if the release has found a stop request: then somebody has ended the hold on purpose.
    if (outcome.was_lost && !outcome.stop && !stop_ && options_.context.store->capabilities().leases)
      tell("the lock turned out to be lost before its release", k_may_have_overlapped);
  }

  // Returns the text for the log; "" if nothing is known to survive.
  std::string warn_of_survivors() {
    const auto warning = options_.lease.joined ? std::nullopt : work_.last_warning(stop_);
    if (warning) tell(warning->what, warning->hint);
    return warning ? warning->what : told_.contains(Notice::opaque) ? describe_opaque_step() : "";
  }

  [[noreturn]] void release_and_exit(const std::string& why) {
    notice_.withdraw();
    if (const auto killed = warn_of_kill(stop_ ? stop_->outlasted() : 0))
      tell(killed->what, killed->hint + ", or for acquire with kill-after in klock.toml");
    if (!lost_ && !expired_) notice_.await_others();
    // The sender of a stop request is to hear whether the script has ended, and a trap cannot end before its
    // `klock release` has returned. If we die meanwhile, the guard must not signal the script.
    if (request_ && is_release_awaited_) {
      guard_.dismiss();
      answer_release();
    }
    // An incomplete stop must not be logged as a clean end. But a trap that waits for the release cannot end
    // before the release.
    const bool warns_first = request_ || (stop_ && !is_release_awaited_ && !lost_ && !expired_);
    EndPlan plan{.end = {EventKind::released, why, options_.succeeded},
                 .hold = lost_ || expired_ || is_blind_ ? EndPlan::Hold::lost : EndPlan::Hold::held,
                 .has_worked = true};
    if (warns_first) plan.add_survivors(warn_of_survivors(), lost_ ? std::nullopt : request_);
    guard_.dismiss();
    renewer_.stop();
    // A keeper that was frozen may find the end of the work before it finds the end of its lease.
    if (BootClock::now() >= deadline_.load() && !lost_ && !expired_ && !is_dismissed())
      tell("the lease ended before its release", k_may_have_overlapped);
    release(std::move(plan));
    hold_label_.reset();  // `klock release` waits for this
    work_.close();
    if (!stop_) stderr_.keep_pipe_of(0);
    if (!warns_first) warn_of_survivors();
    exit_after_messages();
  }

  [[noreturn]] void exit_after_messages() {
    stderr_.await_late_writes(BootClock::now() + k_time_for_late_messages);
    _exit(0);
  }

  const KeeperOptions& options_;
  const Settings& settings_;
  // A hold that we have joined may have a shorter lease than we asked for.
  const Duration ttl_ = options_.lease.joined
                            ? std::min(settings_.ttl.value, options_.lease.deadline - BootClock::now())
                            : settings_.ttl.value;
  const StopMargins margins_ = margins_of_keeper(ttl_, kill_after_within_lease(settings_));
  KeptWork& work_;
  const pid_t first_process_ = work_.main_process();
  StopNotice notice_{first_process_};
  CallerStderr stderr_;
  Fd terminate_;
  Fd hold_label_;  // shows `force-release --stale` that the hold is alive
  Fd deferral_;    // see announce_deferred_release()
  Fd timer_;       // counts time in suspend, which poll(2) does not
  std::atomic<Instant> deadline_;
  KeeperGuard guard_;
  Renewer renewer_;
  Instant start_at_{};           // when to try to start the renewal thread
  const char* ended_ = nullptr;  // why the work has ended
  std::optional<ProcessStop> stop_;
  std::optional<StopRequest> request_;  // its sender is to hear of survivors, before the release
  Instant tend_at_ = k_never;
  std::string why_;             // the reason for the stop
  bool lost_ = false;           // the renewer has reported the hold as lost (by the store or the deadline)
  bool expired_ = false;        // no renewal came before stop_time(), so we have begun the stop
  bool is_blind_ = false;       // the stop may have missed processes, so the hold does not end cleanly
  bool is_signalled_ = false;   // SIGTERM has come, and not from `klock release`
  bool is_in_service_ = false;  // a service manager that stops us stops the script too
  bool is_release_awaited_ = false;  // the work has asked for the release during a stop
  std::set<Notice> told_;
};

}  // namespace

std::optional<Warning> warn_of_surviving_steps(const std::vector<ProcessFacts>& steps) {
  if (steps.empty()) return std::nullopt;
  return Warning{"the script's " + describe_survivors(steps),
                 "end it, unless it is a service or another job's; with klock run --tree, the lock lasts "
                 "until all processes have ended"};
}

Status check_lease_lasts(const Lease& lease) {
  if (BootClock::now() < lease.deadline) return {};
  return failure(ErrorKind::system, "the lease ended before the keeper could start",
                 "is the host overloaded? Use a longer --ttl");
}

Error keep_hold(const KeeperOptions& options, KeptWork& work, const Fd& ready) {
  Keeper keeper(options, work);
  if (auto prepared = keeper.prepare(); !prepared) return std::move(prepared).error();
  keeper.run(ready);
}

Result<KeeperFork> KeeperFork::make() {
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0)
    return system_failure("cannot start the keeper", errno);
  Fd parents = above_stdio(Fd(ends[0]));
  Fd childs = above_stdio(Fd(ends[1]));
  const pid_t child = fork();
  if (child < 0) return system_failure("cannot start the keeper", errno);
  return KeeperFork{child, std::move(child == 0 ? childs : parents)};
}

std::optional<int> KeeperFork::await() const {
  char byte = 0;
  if (TEMP_FAILURE_RETRY(read(socket.get(), &byte, 1)) == 1) return std::nullopt;
  int status = SIGKILL;
  TEMP_FAILURE_RETRY(waitpid(pid, &status, 0));
  return status;
}

}  // namespace klock
