// SPDX-License-Identifier: MIT
#include "supervise/guard.hpp"

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "supervise/process_group.hpp"
#include "supervise/signals.hpp"
#include "supervise/spawn.hpp"
#include "util/backoff.hpp"
#include "util/command_line.hpp"
#include "util/exit_status.hpp"
#include "util/files/descriptors.hpp"
#include "util/interrupt.hpp"
#include "util/signal_set.hpp"
#include "util/system_calls.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>
#include <vector>

namespace klock {
namespace {

using std::chrono::milliseconds;

constexpr int k_settled_ms = k_short_wait / milliseconds(1);

// If the same signal reaches both the guard and the klock process within this time, it is forwarded only
// once.
constexpr Duration k_duplicate_window = milliseconds(1000);

constexpr Duration k_time_for_keepers = std::chrono::seconds(1);
// The wait status of timeout(1) after it has signalled its command.
constexpr int k_status_of_timeout = k_exit_max_hold << 8;

int wait_status(const siginfo_t& info) {
  if (info.si_code == CLD_EXITED) return (info.si_status & 0xff) << 8;
  return info.si_status | (info.si_code == CLD_DUMPED ? 0x80 : 0);
}

// When a signal was last forwarded, and by which way it had come.
struct Forwarded {
  Instant duplicate_until{};
  bool direct = false;
};

// The state of one command, from its start until its processes have ended.
struct CommandState {
  ProcessGroup group_;  // the processes that get forwarded signals
  ProcessGroup all_;    // the processes that must be dead in the end; more than `group_` with --tree
  bool own_group_ = true;
  bool keep_leader_ = true;  // leave the dead command unreaped, so that its group id is not reused
  pid_t command_ = 0;
  bool command_dead_ = false;
  bool shows_done_ = false;  // see k_guard_done_signal
  int status_ = 0;
  Leftover leftover_ = Leftover::none;
  StopCause cause_ = StopCause::none;
  bool asked_to_end_ = false;   // the command's processes were sent a HUP, INT, QUIT or TERM
  bool has_timed_out_ = false;  // timeout(1) has sent that signal
  int sent_stop_signal_ = 0;    // stays 0 if the stop begins with SIGKILL
  Instant kill_at_ = k_never;
  Instant spare_at_ = k_never;  // when the wait for CommandOptions::spare_survivors ends
  Duration time_to_kill_{};     // see time_to_kill()
  bool killing_ = false;
  std::optional<SignalDenied> refusal_;  // set once a process has refused a signal of the stop
  int last_refused_ = 0;                 // the last forwarded signal that a process has refused
  Instant poll_at_ = k_never;            // when to check again whether the remaining processes are dead
  Backoff poll_pauses_{milliseconds(1), milliseconds(20)};
};

class Guard : private CommandState {
 public:
  Guard(Fd socket, GuardState& shared, CommandOptions& options, const DeadMansSwitch& last_resort)
      : socket_(std::move(socket)), shared_(shared), options_(options), last_resort_(last_resort) {}
  [[noreturn]] void run();

 private:
  void set_up();
  Duration kill_after() const { return shared_.kill_after(options_); }
  Duration margin() const { return margins_of_command(kill_after()).kill + time_to_kill_; }
  std::vector<int> own_descriptors() const;
  void close_klock_descriptors();
  void make_room();
  bool take_holds(const msghdr& packet, const GuardMessage& message);
  void read_messages(short events);
  void start(const GuardMessage& message);
  void read_later_run();
  void detach();
  [[noreturn]] void not_started(int error);
  void take_signal();
  void forward_once(int signal, bool direct);
  void forward(int signal);
  void on_klock_gone();
  [[noreturn]] void leave();

  void supervise_command();
  void collect();
  void on_child(const siginfo_t& info);
  void end_interrupted_steps();
  void reap(pid_t pid) const;
  StopCause stop_due(Instant now) const;
  Instant next_stop() const { return stop_begins(shared_, options_); }
  void set_kill_time(Instant now);
  Instant kill_due() const;
  Instant next_due() const;
  void begin_stop(StopCause cause, Instant now);
  bool is_lock_going(Instant now) const;
  void report_refusal(pid_t pid, int signal);
  void report_outlived();
  bool borrow_stderr() const { return stderr_ && dup2(stderr_.get(), STDERR_FILENO) >= 0; }
  void finish_when_all_dead(Instant now);
  bool has_waited_for_keepers(Instant now);
  bool has_missed_a_process() const;
  bool can_serve_again() const;
  void finish();
  [[noreturn]] void stay_for_mark();
  void await_hand_over();
  void report(ReportKind kind, int value, SignalDenied refusal = {}) const;

  const pid_t klock_ = getppid();  // 0 if that process is in another pid namespace
  bool closed_ = false;            // the descriptors of the klock process have been closed
  Fd socket_;                      // to the klock process; closed once that process is gone
  Fd signals_;
  Fd timer_;
  Fd stderr_;  // a copy of the caller's stderr, to which on_outlived and on_missed write
  Fd label_;   // shows `force-release --stale` that the command is still being stopped
  bool outlived_ = false;
  std::vector<Fd> holds_;     // descriptors that keep kernel locks held while they are open
  std::vector<Fd> incoming_;  // of GuardMessageKind::more
  GuardState& shared_;
  CommandOptions& options_;
  const DeadMansSwitch& last_resort_;
  std::optional<Instant> armed_for_ = k_never;  // the time `timer_` is set to; nullopt once it has fired
  Instant max_hold_at_ = k_never;
  std::array<Forwarded, NSIG> forwarded_{};  // by signal number
  bool at_check_ = !options_.check.empty();  // true until the check (CommandOptions::check) has ended
};

void Guard::run() {
  set_up();
  for (;;) {
    if (const Instant due = next_due(); due != armed_for_) {
      arm_timer(timer_.get(), due);
      armed_for_ = due;
    }
    std::array<pollfd, 3> fds{pollfd{socket_.get(), POLLIN, 0}, pollfd{signals_.get(), POLLIN, 0},
                              pollfd{timer_.get(), POLLIN, 0}};
    // Close the klock process's descriptors only after a short idle time. Usually the start message comes
    // before that, and start() closes them anyway.
    const int ready = poll_or_exit(fds, closed_ ? -1 : k_settled_ms);
    if (ready == 0) close_klock_descriptors();
    if (ready > 0) {
      set_kill_time(BootClock::now());              // a forwarded signal causes searches too
      if (fds[2].revents != 0) armed_for_.reset();  // re-arm the timer, which clears its readiness
      if (fds[1].revents != 0) take_signal();
      if (fds[0].revents != 0) read_messages(fds[0].revents);
    }
    if (command_ != 0) supervise_command();
  }
}

void Guard::set_up() {
  // The guard gets its own process group, so that signals from the terminal or a shell to klock's whole group
  // (KILL, STOP, Ctrl-Z) do not hit it. Its own name protects it from `killall klock`, and its own command
  // line from `pkill -f job.sh`.
  prctl(PR_SET_NAME, k_guard_name);
  set_command_line(k_guard_name);
  setpgid(0, 0);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  prctl(PR_SET_PDEATHSIG, SIGCONT);  // we may be frozen when klock dies
  const sigset_t all = all_signals();
  sigprocmask(SIG_SETMASK, &all, nullptr);
  socket_ = above_stdio(std::move(socket_));
  for (int pass = 0; pass < 2 && (!signals_ || !timer_); ++pass) {
    if (pass > 0) close_klock_descriptors();  // the first pass has run out of descriptors
    sigset_t heard = ending_signals();
    for (const int signal : {SIGCHLD, k_hurry_signal}) sigaddset(&heard, signal);
    signals_ = above_stdio(Fd(signalfd(-1, &heard, SFD_CLOEXEC | SFD_NONBLOCK)));
    timer_ = above_stdio(Fd(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK)));
  }
  if (!socket_ || !signals_ || !timer_) _exit(1);  // the klock process notices our exit
}

std::vector<int> Guard::own_descriptors() const {
  std::vector<int> kept{socket_.get(), signals_.get(), timer_.get(), stderr_.get()};
  kept.insert(kept.end(), options_.kept_fds.begin(), options_.kept_fds.end());
  for (const int end : last_resort_.fds()) kept.push_back(end);
  for (const auto* const fds : {&holds_, &incoming_})
    for (const Fd& hold : *fds) kept.push_back(hold.get());
  return kept;
}

void Guard::close_klock_descriptors() {
  close_descriptors_of_klock(own_descriptors());
  closed_ = true;
}

// Makes room for the descriptors that come with the next message: the kernel drops them if our descriptor
// table is full. Called only while no command runs.
void Guard::make_room() {
  GuardMessage message;
  if (recv(socket_.get(), &message, sizeof message, MSG_DONTWAIT | MSG_PEEK) <= 0 || message.descriptors == 0)
    return;
  std::vector<Fd> places;
  for (std::int32_t i = 0; i < message.descriptors; ++i)
    if (!places.emplace_back(fcntl(socket_.get(), F_DUPFD_CLOEXEC, 0))) {
      places.clear();
      holds_.clear();  // safe, as the klock process has them open too
      return close_klock_descriptors();
    }
}

// Keeps the descriptors that came with a message. Returns false if not all of them have arrived.
bool Guard::take_holds(const msghdr& packet, const GuardMessage& message) {
  const auto count = static_cast<std::size_t>(message.descriptors);
  const cmsghdr* header = CMSG_FIRSTHDR(&packet);
  if (header == nullptr || header->cmsg_type != SCM_RIGHTS) return count == 0;
  std::vector<int> fds((header->cmsg_len - CMSG_LEN(0)) / sizeof(int));
  std::memcpy(fds.data(), CMSG_DATA(header), fds.size() * sizeof(int));
  for (const int fd : fds) incoming_.push_back(above_stdio(Fd(fd)));
  const bool is_whole =
      fds.size() == count && std::ranges::all_of(incoming_, [](const Fd& hold) { return bool(hold); });
  if (message.kind == GuardMessageKind::more) return is_whole;
  if (is_whole && message.kind != GuardMessageKind::add) holds_.clear();
  std::ranges::move(std::exchange(incoming_, {}), std::back_inserter(holds_));
  return is_whole;
}

void Guard::read_messages(short events) {
  const bool klock_is_alive = (events & (POLLHUP | POLLERR)) == 0;
  for (;;) {
    if (command_ == 0) make_room();
    GuardMessage message;
    iovec data{&message, sizeof message};
    alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int) * k_most_message_fds)> control{};
    msghdr packet{};
    packet.msg_iov = &data;
    packet.msg_iovlen = 1;
    packet.msg_control = control.data();
    packet.msg_controllen = control.size();
    const ssize_t got = recvmsg(socket_.get(), &packet, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0 && errno == EAGAIN) return;
    if (got <= 0) return on_klock_gone();
    const bool taken = take_holds(packet, message);
    if (!taken && message.kind == GuardMessageKind::start) return not_started(EMFILE);
    if (message.kind == GuardMessageKind::start && klock_is_alive) start(message);
    if (message.kind == GuardMessageKind::forward) forward_once(message.value, false);
    if (message.kind == GuardMessageKind::spread && command_ != 0) all_.signal_other_groups(message.value);
  }
}

void Guard::start(const GuardMessage& message) {
  const Instant now = BootClock::now();
  if (options_.stop_at_deadline && now >= shared_.deadline() - margin()) {
    // Too little of the lease is left to start: klock was suspended or starved after it acquired the lock.
    holds_.clear();
    report(ReportKind::too_late, 0);
    _exit(0);
  }
  if (options_.max_hold > Duration::zero() && max_hold_at_ == k_never) max_hold_at_ = now + options_.max_hold;
  read_later_run();
  const int output = message.has_output != 0 ? holds_.back().get() : -1;
  const Program program = at_check_ ? Program{options_.check, options_.check_program, output, true}
                                    : Program{options_.argv, options_.program, output};
  const int error = spawn_command(program, options_, message.value, shared_, last_resort_);
  if (output >= 0) holds_.pop_back();
  if (error != 0) not_started(error);
  command_ = shared_.command.load();
  own_group_ = message.value == 0;
  keep_leader_ = own_group_ && !options_.tree;
  const pid_t group = own_group_ ? command_ : message.value;
  group_ = ProcessGroup(own_group_ ? Scope::own_group : Scope::shared_group, command_, group);
  all_ = options_.tree ? ProcessGroup(Scope::tree, command_, group) : group_;
  if (options_.report_start) report(ReportKind::started, command_);
  if (!at_check_ && !options_.serves_again) return detach();
  // The next command needs the inherited descriptors too.
  if (!closed_) close_klock_descriptors();
}

void Guard::read_later_run() {
  if (shared_.duty != GuardDuty::later_run) return;
  const std::vector<char*> texts = shared_.later_run.texts();
  options_.program = texts.at(0);
  options_.argv.assign(texts.begin() + 1, texts.end());
}

// Closes the caller's descriptors, so that we hold no pipe open after the command.
void Guard::detach() {
  // Descriptor 2 is the caller's stderr only if it is not close-on-exec.
  if (options_.on_outlived && fcntl(STDERR_FILENO, F_GETFD) == 0)
    stderr_.reset(fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1));
  detach_stdio(signals_.get());
  close_all_but(own_descriptors());
  closed_ = true;
}

void Guard::not_started(int error) {
  holds_.clear();
  report(ReportKind::not_started, error);
  _exit(0);
}

// Reads one signal, and forwards it if it is a termination signal that a process has sent to the guard
// itself. People end a stuck job by signalling the child of its wrapper, and the guard is that child.
void Guard::take_signal() {
  signalfd_siginfo info{};
  if (read(signals_.get(), &info, sizeof info) != sizeof info || info.ssi_code == SI_KERNEL) return;
  const int signal = static_cast<int>(info.ssi_signo);
  if (asks_to_end(signal)) forward_once(signal, true);
  if (signal == k_hurry_signal && (asked_to_end_ || cause_ != StopCause::none)) killing_ = true;
}

// Forwards a signal unless it is a duplicate: whoever signals a whole process tree or cgroup reaches both the
// guard and the klock process. Other signals may come between the two, such as the SIGCONT of a service
// manager. `direct` is true if the signal came to the guard itself, and false if klock passed it on.
void Guard::forward_once(int signal, bool direct) {
  const Instant now = BootClock::now();
  Forwarded& last = forwarded_.at(static_cast<std::size_t>(signal));
  const bool is_duplicate = direct != last.direct && now < last.duplicate_until;
  last = {is_duplicate ? Instant{} : now + k_duplicate_window, direct};
  if (asks_to_end(signal)) {
    shared_.passed_on = signal;
    all_.spare_services(false);
  }
  if (!is_duplicate) forward(signal);
}

void Guard::forward(int signal) {
  if (command_ == 0) return;
  // With --tree, a signal other than HUP, INT, QUIT and TERM goes only to `group_` while the command lives.
  // Without --tree both have the same members, and `all_` is used because it has to remember which processes
  // refuse the signal.
  const pid_t other = (command_dead_ || !options_.tree || asks_to_end(signal) ? all_ : group_).signal(signal);
  if (other != 0 && ends_waiting(signal) && std::exchange(last_refused_, signal) != signal)
    report(ReportKind::refused, 0, {other, signal, SignalDenied::Of::forwarding});
  if (!asks_to_end(signal)) return;
  asked_to_end_ = true;
  poll_at_ = k_never;
  if (options_.bound_forwarded && !command_dead_)
    kill_at_ = std::min(kill_at_, BootClock::now() + kill_after());
}

void Guard::on_klock_gone() {
  // An item's command that has ended before we have looked has still earned its mark.
  if (options_.on_success && command_ != 0) supervise_command();
  socket_.reset();
  if (shared_.duty == GuardDuty::idle) _exit(0);
  if (command_ == 0) leave();
  if (options_.serves_again) detach();
  if (options_.make_label) label_ = above_stdio(options_.make_label());
}

// Calls on_klock_gone and ends the guard. Called when the klock process is gone and no process of the command
// is left to wait for.
void Guard::leave() {
  if (!closed_) close_klock_descriptors();
  detach_stdio(signals_.get());
  stderr_.reset();
  if (shared_.passed_on != 0) raise(shared_.passed_on);
  if (options_.before_release) options_.before_release(shared_.deadline());
  label_.reset();
  holds_.clear();
  incoming_.clear();
  if (options_.on_klock_gone) options_.on_klock_gone(command_ != 0 && !at_check_, shared_.deadline());
  _exit(0);
}

// Begins or continues a stop if one is due, collects child events, and finishes once the command has ended.
// The deadline is checked first, because the guard may just have been resumed after a suspension.
void Guard::supervise_command() {
  const Instant now = BootClock::now();
  set_kill_time(now);
  if (cause_ == StopCause::none)
    if (const StopCause cause = stop_due(now); cause != StopCause::none) begin_stop(cause, now);
  if (!killing_ && BootClock::now() >= kill_due()) {  // not `now`: begin_stop() has taken time
    killing_ = true;
    const int signal = cause_ == StopCause::none ? shared_.passed_on.load() : sent_stop_signal_;
    if (signal != 0 && (!command_dead_ || all_.alive())) shared_.outlasted = signal;
  }
  if (killing_ && is_lock_going(now)) all_.include_inner_runs();
  if (killing_)
    report_refusal(all_.end_with(SIGKILL), SIGKILL);  // repeated, as a process may have forked meanwhile
  collect();
  if (command_dead_) finish_when_all_dead(now);
  // Report the unstoppable process only after all others have been killed, because a write to stderr may
  // block.
  if (refusal_ && killing_ && !socket_) report_outlived();
}

// Whether the lock is lost, or its lease ends within two kill margins, so that there is no time left to let
// inner klocks stop their own commands. Two margins, because the next check may come up to one margin later.
bool Guard::is_lock_going(Instant now) const {
  return cause_ == StopCause::lost || (options_.stop_at_deadline && now >= shared_.deadline() - 2 * margin());
}

void Guard::report_refusal(pid_t pid, int signal) {
  if (pid == 0 || refusal_) return;
  refusal_ = SignalDenied{pid, signal, SignalDenied::Of::stop};
  report(ReportKind::refused, 0, *refusal_);
}

void Guard::report_outlived() {
  if (std::exchange(outlived_, true) || !options_.on_outlived) return;
  borrow_stderr();
  options_.on_outlived(*refusal_, shared_.deadline());
}

void Guard::collect() {
  // Leave the loop once the dead command is kept as a zombie (`keep_leader_`): waitid() would return that
  // zombie again and again.
  while (!(command_dead_ && keep_leader_)) {
    siginfo_t info{};
    const int suspended = own_group_ ? WSTOPPED : 0;
    if (waitid(P_ALL, 0, &info, WEXITED | suspended | WNOHANG | WNOWAIT) != 0 || info.si_pid == 0) return;
    on_child(info);
  }
}

void Guard::on_child(const siginfo_t& info) {
  const bool is_command = info.si_pid == command_ && !command_dead_;
  if (info.si_code == CLD_STOPPED) {
    siginfo_t taken{};
    waitid(P_PID, static_cast<id_t>(info.si_pid), &taken, WSTOPPED | WNOHANG);
    const int signal = info.si_status;
    if (is_command && (signal == SIGTSTP || signal == SIGTTIN || signal == SIGTTOU))
      report(ReportKind::suspended, signal);
    return;
  }
  if (!is_command) return reap(info.si_pid);
  status_ = wait_status(info);
  command_dead_ = true;
  // Once the zombie is reaped, an orphan of the command would look like the child that we wait for.
  shows_done_ = !options_.tree && !at_check_ && has_living_child();
  if (shows_done_) signal(k_guard_done_signal, SIG_IGN);
  end_interrupted_steps();
  if (!options_.tree && has_living_child()) leftover_ = Leftover::after_end;
  if (keep_leader_) return;
  reap(command_);
  group_.forget_command();
  all_.forget_command();
}

// A script that somebody has killed leaves its current step behind, which must not outlive the lock. The
// terminal's keys are no stop. With --tree, and with flock's file, it keeps the lock.
void Guard::end_interrupted_steps() {
  // timeout(1) waits only for its own child. Unless it has --foreground, it has signalled the whole group.
  if (status_ == k_status_of_timeout && !options_.tree && !options_.spare_survivors && is_our_proc() &&
      facts_of(command_).value_or(ProcessFacts{}).name == "timeout") {
    has_timed_out_ = !std::exchange(asked_to_end_, true);
    all_.adopt_orphans();
    if (std::ranges::count(options_.argv, "--foreground") > 0)
      forward(SIGTERM);
    else
      all_.signal_subgroups(SIGTERM);
  }
  const int signal = fatal_signal(status_);
  const bool is_key = !own_group_ && (signal == SIGINT || signal == SIGQUIT);
  if (signal == 0 || is_key || options_.tree || options_.spare_survivors) return;
  if (cause_ != StopCause::none && cause_ != StopCause::klock_gone) return;
  const bool is_unasked = cause_ == StopCause::none && !asked_to_end_;
  if (is_unasked && is_passed_on(status_) && has_living_child()) {
    await_rest(all_children(getpid()), std::min(BootClock::now() + k_time_to_end, next_stop()));
    all_.spare_services(true);
  }
  // A hang-up or pkill(1) may have killed the script together with klock, before we had looked for its steps.
  all_.adopt_orphans();
  if (is_unasked && all_.alive()) forward(SIGTERM);
}

void Guard::reap(pid_t pid) const {
  siginfo_t info{};
  waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOHANG);
}

StopCause Guard::stop_due(Instant now) const {
  if (!socket_) return StopCause::klock_gone;
  if (const StopCause requested = shared_.stop.load(); requested != StopCause::none) return requested;
  if (now >= max_hold_at_) return StopCause::max_hold;
  if (now >= next_stop()) return StopCause::deadline;
  return StopCause::none;
}

void Guard::set_kill_time(Instant now) {
  all_.set_kill_time(now >= next_stop() ? shared_.deadline() - margin() : k_never);
}

Instant Guard::kill_due() const {
  if (cause_ == StopCause::none || !options_.stop_at_deadline || shared_.deadline() == k_never)
    return kill_at_;
  return std::min(kill_at_, shared_.deadline() - margin());
}

Instant Guard::next_due() const {
  if (command_ == 0) return k_never;
  Instant due = poll_at_;
  if (cause_ == StopCause::none) due = std::min({due, next_stop(), max_hold_at_});
  if (!killing_) due = std::min(due, kill_due());
  return due;
}

void Guard::begin_stop(StopCause cause, Instant now) {
  cause_ = cause;
  all_.spare_services(false);
  poll_at_ = k_never;
  kill_at_ = std::min(kill_at_, now + kill_after());
  if (now >= kill_due()) return;
  const Duration used = thread_processor_time();
  sent_stop_signal_ = options_.stop_signal;
  report_refusal(all_.end_with(sent_stop_signal_), sent_stop_signal_);
  all_.signal(SIGCONT);
  if (all_.is_large()) time_to_kill_ = time_to_kill(thread_processor_time() - used);
}

// Called once the command itself has ended. Finishes unless some of its other processes must be waited for.
void Guard::finish_when_all_dead(Instant now) {
  if (cause_ == StopCause::none && !asked_to_end_) {
    // After a normal end, the command's background processes are waited for only with --tree, and then the
    // end of the last one wakes us. If one of them is a run that has joined our hold, the store keeps the
    // hold for that run.
    if (!options_.tree || !all_.alive() || has_waited_for_keepers(now)) finish();
    return;
  }
  const bool spares = cause_ == StopCause::none && options_.spare_survivors;
  if (Instant& end = spares ? spare_at_ : kill_at_; end == k_never) end = now + kill_after();
  if (poll_at_ != k_never && now < poll_at_) return;
  if (!all_.alive() || (spares && now >= spare_at_)) return finish();
  // Report a process that we may not signal, unless a relay (such as sudo) is still there to pass our signals
  // on to it.
  if (cause_ != StopCause::none && !refusal_)
    if (const auto other = all_.unstoppable(getpid()); other && !other->relayed)
      report_refusal(other->pid, options_.stop_signal);
  poll_at_ = now + (refusal_ && killing_ ? k_unstoppable_poll : poll_pauses_.next());
}

// A keeper whose work was within the tree is about to release, and is worth a short wait. A keeper that stays
// serves a process outside of the tree, such as our caller, which may be waiting for us.
bool Guard::has_waited_for_keepers(Instant now) {
  const std::vector<pid_t> left = is_our_proc() ? ProcessTree().children_of(getpid()) : std::vector<pid_t>();
  const bool are_keepers = !left.empty() && std::ranges::all_of(left, [](pid_t child) {
    return is_keeper(facts_of(child).value_or(ProcessFacts{}));
  });
  poll_at_ = are_keepers ? std::min(poll_at_, now + k_time_for_keepers) : k_never;
  return now >= poll_at_;
}

bool Guard::has_missed_a_process() const {
  return (cause_ != StopCause::none || killing_ || (asked_to_end_ && !has_timed_out_)) && has_living_child();
}

// A process that is left, even a zombie, would count as part of the next command.
bool Guard::can_serve_again() const {
  siginfo_t child{};
  return options_.serves_again && cause_ == StopCause::none && !asked_to_end_ && !shows_done_ &&
         waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) != 0;
}

void Guard::finish() {
  last_resort_.disarm();
  const bool tells_success = options_.on_success && !at_check_ && status_ == 0 && cause_ == StopCause::none &&
                             shared_.passed_on == 0;
  if (tells_success) options_.on_success();
  if (keep_leader_) reap(command_);
  if (!socket_) {
    holds_.clear();  // a write to stderr may block
    if (has_missed_a_process() && options_.on_missed && borrow_stderr()) options_.on_missed();
    leave();
  }
  if (const Instant deadline = shared_.deadline();
      cause_ != StopCause::none && options_.on_stopped && may_have_descendants() &&
      options_.on_stopped(deadline == k_never ? k_never : deadline - margin()))
    shared_.outlasted = options_.stop_signal;
  if (has_missed_a_process()) leftover_ = Leftover::missed;
  // Processes that keep the lock need a keeper from now on, or a stop, and a frozen klock would see to
  // neither.
  if (options_.on_stopped && (cause_ != StopCause::none || has_living_child())) kill(getppid(), SIGCONT);
  if (tells_success && options_.before_release) stay_for_mark();
  if (!at_check_) holds_.clear();
  shared_.stays.store(options_.on_stopped && cause_ == StopCause::none && klock_ != 0 && has_living_child());
  const bool goes_idle = !at_check_ && can_serve_again();
  if (goes_idle) {
    max_hold_at_ = k_never;
    shared_.duty = GuardDuty::idle;
  }
  report(ReportKind::ended, status_);
  await_hand_over();
  if (!std::exchange(at_check_, false) && !goes_idle) _exit(0);
  static_cast<CommandState&>(*this) = CommandState{};
}

// The locks stay taken until the mark is set. The klock process kills us once that is done.
void Guard::stay_for_mark() {
  report(ReportKind::ended, status_);
  wait_ready(socket_.get(), POLLHUP, k_never, {});
  if (options_.make_label) label_ = above_stdio(options_.make_label());
  leave();
}

// pkill(1) may kill the command and, a moment later, klock, which then starts no keeper for the command's
// steps. The socket cannot tell of that death, as a keeper inherits klock's end.
void Guard::await_hand_over() {
  for (bool has_stopped = false; shared_.stays.load(); sleep_until(BootClock::now() + milliseconds(10), {})) {
    if (getppid() != klock_) leave();
    kill(klock_, SIGCONT);  // a frozen klock starts no keeper either
    // Nor does one that hangs, as in a write to a full pipe.
    if (BootClock::now() >= next_stop() && !std::exchange(has_stopped, true))
      options_.on_stopped(shared_.deadline() - margin());
  }
}

void Guard::report(ReportKind kind, int value, SignalDenied refusal) const {
  const Report packet{kind, value, static_cast<std::int32_t>(cause_), refusal, leftover_};
  send(socket_.get(), &packet, sizeof packet, MSG_DONTWAIT | MSG_NOSIGNAL);
}

}  // namespace

void be_the_guard(Fd socket, GuardState& shared, CommandOptions& options, const DeadMansSwitch& last_resort) {
  Guard(std::move(socket), shared, options, last_resort).run();
}

}  // namespace klock
