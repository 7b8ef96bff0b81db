// SPDX-License-Identifier: MIT
#include "supervise/guarded_command.hpp"

#include "supervise/guard.hpp"
#include "supervise/guard_ipc.hpp"
#include "supervise/process_group.hpp"
#include "supervise/signals.hpp"
#include "supervise/terminal.hpp"
#include "util/fd.hpp"
#include "util/system_calls.hpp"
#include "util/threads/shared_memory.hpp"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bitset>
#include <cerrno>
#include <cstring>
#include <iterator>
#include <map>
#include <new>
#include <utility>

namespace klock {
namespace {

constexpr Duration k_poll_interval = std::chrono::milliseconds(2);
constexpr Duration k_start_poll = std::chrono::microseconds(100);
constexpr Duration k_longest_start = std::chrono::seconds(1);

void pause_briefly(Duration pause = k_poll_interval) {
  const timespec time{0, pause.count()};
  nanosleep(&time, nullptr);
}

// Whether the terminal sent this signal to our whole process group, which we assume of every signal that
// comes from the kernel. The exception is a HUP or CONT while we lead the terminal session: a hang-up goes
// only to the leader, and would reach the group only when the leader dies.
bool sent_to_group(const signalfd_siginfo& info) {
  if (info.ssi_code != SI_KERNEL) return false;
  const bool may_be_hang_up = info.ssi_signo == SIGHUP || info.ssi_signo == SIGCONT;
  return !may_be_hang_up || getsid(0) != getpid();
}

// Returns a number that changes when one of the descriptors comes to refer to another file.
std::uint64_t digest_of_files(const std::vector<int>& fds) {
  std::uint64_t digest = 1;
  for (const int fd : fds)
    if (struct stat info{}; fd >= 0 && fstat(fd, &info) == 0)
      digest = (digest ^ info.st_ino ^ (std::uint64_t{info.st_dev} << 32)) * 0x9e3779b97f4a7c15;
  return digest;
}

// The guards that this process has forked and not reaped yet.
std::map<pid_t, const GuardState*>& own_guards() {
  static std::map<pid_t, const GuardState*> guards;
  return guards;
}

std::optional<int> reap(pid_t pid) {
  own_guards().erase(pid);
  int status = 0;
  for (;;) {
    const pid_t got = waitpid(pid, &status, 0);
    if (got == pid) return status;
    if (errno != EINTR) return std::nullopt;
  }
}

}  // namespace

struct GuardedCommand::Impl {
  Impl(CommandOptions with, SharedMemory<GuardState> mapping)
      : options(std::move(with)), shared(std::move(mapping)) {}

  bool begin_later_run(CommandOptions& later);
  void resume_guard() const;
  Status write_message(GuardMessage message, std::vector<int> fds) const;
  Status write_packet(GuardMessage message, std::span<const int> sent) const;
  Status send(GuardMessage message, const std::vector<int>& fds = {}) const;
  void pass_on(int signal) const;
  void await_command_in_group();
  std::optional<CommandEvent> on_report(const Report& report, const OnSignalDenied& on_refusal,
                                        const OnSuspend& on_suspend);
  void on_suspended(int signal, const OnSuspend& on_suspend);
  bool hand_over_terminal();
  ProcessGroup group_of(pid_t command) const;
  CommandEvent take_over(const OnSignalDenied& on_refusal);
  void stop_without_guard(ProcessGroup group, const OnSignalDenied& on_refusal) const;
  void take_terminal_back();

  CommandOptions options;
  const SharedMemory<GuardState> shared;
  const DeadMansSwitch last_resort;
  Fd socket;
  pid_t guard = 0;
  std::vector<int> early_signals;  // signals that came before start()
  sigset_t pending_at_start{};     // signals that reached us before the command had entered our group
  std::atomic<std::uint64_t> sent_files{0};  // digest_of_files() of the descriptors that the guard has
  // The guard may not have read a signal, a stop or a descriptor yet, which must not meet a later run.
  mutable std::atomic<bool> is_disturbed{false};
  bool start_called = false;
  bool shares_group = false;  // the command runs in our own group
  bool over = false;          // next_event() has returned the last event of this start
  bool terminal_handed_over = false;
};

GuardedCommand::GuardedCommand(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Result<std::unique_ptr<GuardedCommand>> GuardedCommand::prepare(CommandOptions options,
                                                                std::unique_ptr<GuardedCommand> earlier) {
  if (earlier && earlier->is_guard_idle() && earlier->impl_->begin_later_run(options)) return earlier;
  earlier.reset();
  if (options.tree && prctl(PR_SET_CHILD_SUBREAPER, 1) != 0)
    return system_failure("--tree needs prctl(PR_SET_CHILD_SUBREAPER)", errno);
  KLOCK_CHECK(check_calls_for_waiting());
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends.data()) != 0)
    return system_failure("cannot create a socket to the guard", errno);
  Fd socket(ends[0]);
  Fd guards_end(ends[1]);
  KLOCK_TRY(shared, map_shared<GuardState>());
  if (options.argv.empty()) shared->duty = GuardDuty::idle;
  auto impl = std::make_unique<Impl>(std::move(options), std::move(shared));
  impl->guard = fork();
  if (impl->guard == 0) be_the_guard(std::move(guards_end), *impl->shared, impl->options, impl->last_resort);
  if (impl->guard < 0) return system_failure("cannot start the guard", errno);
  impl->socket = std::move(socket);
  own_guards()[impl->guard] = impl->shared.get();
  // If the guard dies, its orphans become our children, so that we can stop them.
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  return std::unique_ptr<GuardedCommand>(new GuardedCommand(std::move(impl)));
}

// The duty changes last, so that the guard finds a whole run or none, wherever we may die.
bool GuardedCommand::Impl::begin_later_run(CommandOptions& later) {
  std::vector<std::string> texts{later.program};
  texts.insert(texts.end(), later.argv.begin(), later.argv.end());
  pollfd death{socket.get(), POLLIN, 0};
  if (later.tree != options.tree || poll(&death, 1, 0) != 0 || !shared->later_run.assign(texts)) return false;
  options = std::move(later);
  start_called = over = false;
  shared->deadline_ns.store(INT64_MAX);
  shared->most_kill_after_ns.store(INT64_MAX);
  shared->duty.store(GuardDuty::later_run);
  return true;
}

GuardedCommand::~GuardedCommand() {
  if (impl_->guard == 0) return;
  impl_->shared->stays.store(false);
  // An idle or finished guard can simply be killed, which works even if it is frozen.
  if (!impl_->start_called || impl_->over) kill(impl_->guard, SIGKILL);
  impl_->socket.reset();
  kill(impl_->guard, SIGCONT);  // a frozen guard would never exit
  reap(impl_->guard);
}

Status GuardedCommand::start(const std::vector<std::string>& environment, Instant deadline,
                             const std::vector<int>& hold_fds, int output_fd) {
  Impl& impl = *impl_;
  impl.start_called = true;
  impl.over = false;
  GuardState& shared = *impl.shared;
  shared.command.store(0);  // forget the pid of the check, if one has run
  shared.in_group.store(false);
  if (!shared.environment.assign(environment))
    return failure(ErrorKind::system, "the command's environment is too large");
  extend(deadline);
  impl.shares_group = in_foreground();
  impl.sent_files.store(digest_of_files(hold_fds));
  std::vector<int> fds = hold_fds;
  fds.push_back(output_fd);
  KLOCK_CHECK(impl.send({.kind = GuardMessageKind::start,
                         .value = impl.shares_group ? getpgrp() : 0,
                         .has_output = output_fd >= 0 ? 1 : 0},
                        fds));
  sigemptyset(&impl.pending_at_start);
  if (impl.shares_group) impl.await_command_in_group();
  for (const int signal : std::exchange(impl.early_signals, {})) impl.pass_on(signal);
  return {};
}

// Waits until the command is in our process group, and records the signals that were pending for us at that
// moment. forward() passes those on whoever sent them, because of this race: (1) Ctrl-C reaches only us; (2)
// the command enters our group; (3) we read the signal, and would wrongly assume that the terminal sent it to
// the command too.
void GuardedCommand::Impl::await_command_in_group() {
  const Instant limit = BootClock::now() + k_longest_start;
  while (!shared->in_group.load() && BootClock::now() < limit) {
    pollfd report{socket.get(), POLLIN, 0};
    if (poll(&report, 1, 0) > 0) break;  // the command did not start, or the guard is dead
    pause_briefly(k_start_poll);
  }
  sigpending(&pending_at_start);
  if (!shared->in_group.load()) return;
  // On a busy machine we get here late. Signals that came after the command had entered the group have
  // reached it too, so keep only those that it has missed.
  const std::bitset<64> missed(shared->missed.load());
  for (std::size_t bit = 0; bit < missed.size(); ++bit)
    if (!missed[bit]) sigdelset(&pending_at_start, static_cast<int>(bit + 1));
}

void GuardedCommand::bound_kill_after(Duration most) {
  impl_->shared->most_kill_after_ns.store(most.count(), std::memory_order_relaxed);
}

void GuardedCommand::extend(Instant deadline) {
  impl_->shared->deadline_ns.store(deadline.time_since_epoch().count(), std::memory_order_relaxed);
}

Instant GuardedCommand::safe_until() const {
  return std::min(impl_->shared->deadline(), stop_begins(*impl_->shared, impl_->options));
}

void GuardedCommand::keep_open(const std::vector<int>& hold_fds) const {
  // The guard closes its old copies, and each close walks through all kernel locks of the file. So with many
  // readers it pays to send only files that have been replaced.
  const std::uint64_t files = digest_of_files(hold_fds);
  if (hold_fds.empty() || impl_->sent_files.exchange(files) == files) return;
  // This may run on any thread, so it avoids send(), which reads the guard's pid: only the main thread may do
  // that. A dead guard shows in next_event().
  if (!impl_->write_message({GuardMessageKind::wake, 0}, hold_fds)) impl_->sent_files.store(0);
}

void GuardedCommand::keep_open_too(const std::vector<int>& hold_fds) const {
  impl_->sent_files.store(0);
  static_cast<void>(impl_->write_message({GuardMessageKind::add, 0}, hold_fds));
}

bool GuardedCommand::suspend_by_terminal() {
  if (impl_->shares_group || !impl_->hand_over_terminal()) return false;
  impl_->pass_on(SIGTSTP);
  return true;
}

void GuardedCommand::forward(const signalfd_siginfo& info) {
  Impl& impl = *impl_;
  const int signal = static_cast<int>(info.ssi_signo);
  if (!impl.start_called) return impl.early_signals.push_back(signal);
  // The command may have moved to a group of its own by now, as an interactive shell does.
  const bool in_our_group =
      impl.shares_group && impl.shared->in_group.load() && getpgid(impl.shared->command.load()) == getpgrp();
  const bool was_before = sigismember(&impl.pending_at_start, signal) == 1;
  sigdelset(&impl.pending_at_start, signal);
  if (in_our_group && !was_before && sent_to_group(info)) {
    if (asks_to_end(signal)) (void)impl.send({GuardMessageKind::spread, signal});
    return;
  }
  if (signal == SIGCONT && !impl.shares_group) impl.hand_over_terminal();
  impl.pass_on(signal);
}

void GuardedCommand::stop(StopCause cause) {
  StopCause none = StopCause::none;
  if (impl_->shared->stop.compare_exchange_strong(none, cause))
    (void)impl_->send({GuardMessageKind::wake, 0});  // a dead guard shows in next_event()
}

pid_t GuardedCommand::find_unstoppable() const {
  const pid_t command = impl_->shared->command.load();
  if (command == 0 || impl_->over) return 0;
  return impl_->group_of(command).unstoppable(impl_->guard).value_or(Unstoppable{}).pid;
}

void GuardedCommand::resume_guard() const {
  impl_->resume_guard();
}

bool GuardedCommand::is_guard_staying() const {
  return impl_->shared->stays.load();
}

bool GuardedCommand::is_guard_idle() const {
  const GuardState& shared = *impl_->shared;
  return impl_->guard != 0 && shared.duty == GuardDuty::idle && shared.passed_on == 0 && !impl_->is_disturbed;
}

void GuardedCommand::reap_orphans() {
  for (siginfo_t dead{};
       waitid(P_ALL, 0, &dead, WEXITED | WNOHANG | WNOWAIT | __WNOTHREAD) == 0 && dead.si_pid != 0;
       dead = {}) {
    const auto is_its = [&](const auto& one) {
      return one.first == dead.si_pid || one.second->command == dead.si_pid;
    };
    if (std::ranges::any_of(own_guards(), is_its)) return;
    reap(dead.si_pid);
  }
}

pid_t GuardedCommand::guard() const {
  return impl_->guard;
}

int GuardedCommand::event_fd() const {
  return impl_->socket.get();
}

Result<std::optional<CommandEvent>> GuardedCommand::next_event(const OnSignalDenied& on_refusal,
                                                               const OnSuspend& on_suspend) {
  Impl& impl = *impl_;
  while (!impl.over) {
    Report report;
    const ssize_t got = recv(impl.socket.get(), &report, sizeof report, MSG_DONTWAIT);
    // ECONNRESET means that the guard ended before it had read all our messages. The kernel reports this
    // once, and the guard's remaining reports can still be read afterwards.
    if (got < 0 && (errno == EINTR || errno == ECONNRESET)) continue;
    if (got < 0 && errno == EAGAIN) return std::nullopt;
    if (got < 0) return system_failure("cannot read from the guard process", errno);
    if (got <= 0) return impl.take_over(on_refusal);
    if (auto event = impl.on_report(report, on_refusal, on_suspend)) return event;
  }
  return std::nullopt;
}

// The guard blocks all signals, so SIGCONT has no effect unless somebody has frozen the guard.
void GuardedCommand::Impl::resume_guard() const {
  if (guard > 0) kill(guard, SIGCONT);
}

Status GuardedCommand::Impl::send(GuardMessage message, const std::vector<int>& fds) const {
  resume_guard();
  return write_message(message, fds);
}

Status GuardedCommand::Impl::write_message(GuardMessage message, std::vector<int> fds) const {
  if (message.kind != GuardMessageKind::start) is_disturbed = true;
  std::erase(fds, -1);
  std::span<const int> rest = fds;
  for (; rest.size() > k_most_message_fds; rest = rest.subspan(k_most_message_fds))
    KLOCK_CHECK(write_packet({GuardMessageKind::more}, rest.first(k_most_message_fds)));
  return write_packet(message, rest);
}

Status GuardedCommand::Impl::write_packet(GuardMessage message, std::span<const int> sent) const {
  iovec data{&message, sizeof message};
  msghdr packet{};
  packet.msg_iov = &data;
  packet.msg_iovlen = 1;
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int) * k_most_message_fds)> control{};
  if (!sent.empty()) {
    const std::size_t size = sizeof(int) * sent.size();
    packet.msg_control = control.data();
    packet.msg_controllen = CMSG_SPACE(size);
    cmsghdr* header = CMSG_FIRSTHDR(&packet);
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(size);
    std::memcpy(CMSG_DATA(header), sent.data(), size);
  }
  message.descriptors = static_cast<std::int32_t>(sent.size());
  for (;;) {
    if (sendmsg(socket.get(), &packet, MSG_DONTWAIT | MSG_NOSIGNAL) >= 0) return {};
    if (errno == EPIPE)
      return failure(ErrorKind::system, "the guard process is gone, so the command was not started",
                     "find out what has killed lock-guard");
    if (errno != EINTR) return system_failure("cannot reach the guard process", errno);
  }
}

void GuardedCommand::Impl::pass_on(int signal) const {
  (void)send({GuardMessageKind::forward, signal});
}

std::optional<CommandEvent> GuardedCommand::Impl::on_report(const Report& report,
                                                            const OnSignalDenied& on_refusal,
                                                            const OnSuspend& on_suspend) {
  switch (report.kind) {
    case ReportKind::started:
      return CommandStarted{report.value};
    case ReportKind::not_started:
      over = true;
      return CommandNotStarted{report.value};
    case ReportKind::too_late:
      over = true;
      return CommandEnded{std::nullopt, StopCause::deadline};
    case ReportKind::suspended:
      on_suspended(report.value, on_suspend);
      return std::nullopt;
    case ReportKind::refused:
      on_refusal(report.refusal);
      return std::nullopt;
    case ReportKind::ended:
      break;
  }
  over = true;
  take_terminal_back();
  return CommandEnded{report.value, static_cast<StopCause>(report.stopped), report.leftover,
                      shared->passed_on, shared->outlasted};
}

// Called when job control has suspended a command that runs in a process group of its own.
void GuardedCommand::Impl::on_suspended(int signal, const OnSuspend& on_suspend) {
  // If the command does not have the terminal, a TSTP came from some process, which must also resume the
  // command.
  if (signal == SIGTSTP && !terminal_handed_over) return;
  // TTIN and TTOU mean that the command has used the terminal from the background. If the user has brought
  // klock to the foreground by now, give the command the terminal and resume it.
  if (signal != SIGTSTP && hand_over_terminal()) return pass_on(SIGCONT);
  // Otherwise klock suspends itself too, so that its caller sees a suspended job. The SIGCONT that resumes
  // klock is forwarded to the command.
  on_suspend();
  if (suspend_like(signal)) return;
  // Nobody can continue us, so hang the command up, as the kernel does with a suspended orphaned group.
  pass_on(SIGHUP);
  pass_on(SIGCONT);
}

bool GuardedCommand::Impl::hand_over_terminal() {
  const pid_t command = shared->command.load();
  const bool passed = command > 0 && pass_terminal(getpgrp(), command);
  terminal_handed_over = terminal_handed_over || passed;
  return passed;
}

void GuardedCommand::Impl::take_terminal_back() {
  if (std::exchange(terminal_handed_over, false)) pass_terminal(shared->command.load(), getpgrp());
}

ProcessGroup GuardedCommand::Impl::group_of(pid_t command) const {
  const Scope scope = options.tree ? Scope::tree : shares_group ? Scope::shared_group : Scope::own_group;
  return {scope, command, shares_group ? getpgrp() : command};
}

// Called when the guard has died: stops the command, and returns its last event. EOF on the socket comes only
// when no forked child of the guard has the socket open either. So by now either the shared state has the
// command's pid, or no command was started.
CommandEvent GuardedCommand::Impl::take_over(const OnSignalDenied& on_refusal) {
  over = true;
  reap(std::exchange(guard, 0));
  const pid_t command = shared->command.load();
  if (command == 0) return CommandEnded{std::nullopt, StopCause::guard_gone};
  ProcessGroup group = group_of(command);
  for (const auto& [other, state] : own_guards()) group.leave_out(other);
  stop_without_guard(std::move(group), on_refusal);
  const auto status = reap(command);
  reap_orphans();
  take_terminal_back();
  return CommandEnded{status.value_or(SIGKILL), StopCause::guard_gone,
                      has_living_child() ? Leftover::missed : Leftover::none, shared->passed_on,
                      shared->outlasted};
}

void GuardedCommand::Impl::stop_without_guard(ProcessGroup group, const OnSignalDenied& on_refusal) const {
  const Duration kill_after = shared->kill_after(options);
  Instant kill_at = BootClock::now() + kill_after;
  if (options.stop_at_deadline)
    kill_at = std::min(kill_at, shared->deadline() - margins_of_command(kill_after).kill);
  bool refused = false;
  const auto end_with = [&](int signal) {
    const pid_t other = group.end_with(signal);
    if (other != 0 && !std::exchange(refused, true)) on_refusal({other, signal, SignalDenied::Of::stop});
  };
  // The guard may have killed a sudo already, and only the guard knew which processes that sudo had started.
  // So every descendant that we may not signal counts as part of the command.
  group.claim_unstoppable();
  // The kernel has killed the command together with the guard.
  group.adopt_orphans();
  if (BootClock::now() < kill_at) {
    end_with(options.stop_signal);
    group.signal(SIGCONT);
  }
  while (group.alive()) {
    const bool killing = BootClock::now() >= kill_at;
    // Kill the commands of inner runs too: the lease might end while we wait for their guards.
    if (killing && shared->deadline() != k_never) group.include_inner_runs();
    if (killing) end_with(SIGKILL);
    pause_briefly(killing && refused ? k_unstoppable_poll : k_poll_interval);
  }
}

}  // namespace klock
