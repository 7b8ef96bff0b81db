// SPDX-License-Identifier: MIT
#include "supervise/signals.hpp"

#include "util/exit_status.hpp"
#include "util/signal_set.hpp"
#include "util/text/number.hpp"

#include <strings.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace klock {
namespace {

// Whether `signal` is a usable signal number. The numbers from 32 to below SIGRTMIN are not: glibc keeps them
// for itself.
bool exists(int signal) {
  return (signal >= 1 && signal < 32) || (signal >= SIGRTMIN && signal <= SIGRTMAX);
}

bool can_be_forwarded(int signal) {
  switch (signal) {
    case SIGKILL:
    case SIGSTOP:  // KILL and STOP cannot be caught
    case SIGSEGV:
    case SIGBUS:
    case SIGFPE:
    case SIGILL:
    case SIGTRAP:
    case SIGSYS:
    case SIGABRT:  // SEGV, BUS, FPE, ILL, TRAP, SYS and ABRT report faults of klock itself
    case SIGCHLD:
    case SIGTSTP:
    case SIGTTIN:
    case SIGTTOU:  // CHLD, TSTP, TTIN and TTOU concern the klock process itself
      return false;
    default:
      return exists(signal);
  }
}

bool is_ignored(int signal) {
  struct sigaction action {};
  return sigaction(signal, nullptr, &action) == 0 && action.sa_handler == SIG_IGN;
}

bool same_name(std::string_view text, std::string_view name) {
  return text.size() == name.size() && strncasecmp(text.data(), name.data(), name.size()) == 0;
}

// Parses "RTMIN", "RTMIN+n", "RTMAX" and "RTMAX-n".
std::optional<int> parse_real_time(std::string_view text) {
  const auto base = text.substr(0, 5);
  const auto rest = text.size() > 5 ? text.substr(5) : std::string_view{};
  const auto offset = rest.empty() ? 0 : to_number<int>(rest.substr(1));
  if (!offset || *offset < 0 || *offset > 64) return std::nullopt;
  if (same_name(base, "RTMIN") && (rest.empty() || rest[0] == '+')) return SIGRTMIN + *offset;
  if (same_name(base, "RTMAX") && (rest.empty() || rest[0] == '-')) return SIGRTMAX - *offset;
  return std::nullopt;
}

std::optional<int> parse_name(std::string_view text) {
  if (text.size() > 3 && same_name(text.substr(0, 3), "SIG")) text.remove_prefix(3);
  for (int signal = 1; signal < 32; ++signal)
    if (const char* name = sigabbrev_np(signal); name != nullptr && same_name(text, name)) return signal;
  if (same_name(text, "IO")) return SIGIO;
  if (same_name(text, "IOT")) return SIGABRT;
  if (same_name(text, "CLD")) return SIGCHLD;
  return parse_real_time(text);
}

}  // namespace

Result<SignalReader> SignalReader::open() {
  SignalReader signals;
  sigemptyset(&signals.watched_);
  for (int signal = 1; signal <= SIGRTMAX; ++signal)
    if (can_be_forwarded(signal) && !is_ignored(signal)) sigaddset(&signals.watched_, signal);
  if (sigprocmask(SIG_BLOCK, &signals.watched_, &signals.original_mask_) != 0)
    return system_failure("cannot block signals", errno);
  struct sigaction by_default {};
  struct sigaction before {};
  by_default.sa_handler = SIG_DFL;
  sigaction(SIGCHLD, &by_default, &before);
  signals.chld_was_ignored_ = before.sa_handler == SIG_IGN;
  return signals.reopen();
}

Result<SignalReader> SignalReader::reopen() const {
  SignalReader signals;
  signals.watched_ = watched_;
  signals.original_mask_ = original_mask_;
  signals.chld_was_ignored_ = chld_was_ignored_;
  sigset_t blocked{};
  sigorset(&blocked, &watched_, &original_mask_);
  sigaddset(&blocked, SIGCHLD);
  sigprocmask(SIG_SETMASK, &blocked, nullptr);
  sigset_t waiting = watched_;
  for (int signal = 1; signal < SIGRTMIN; ++signal)
    if (!ends_waiting(signal)) sigdelset(&waiting, signal);
  signals.fd_.reset(signalfd(-1, &waiting, SFD_NONBLOCK | SFD_CLOEXEC));
  if (!signals.fd_) return system_failure("cannot watch signals", errno);
  return signals;
}

void SignalReader::watch_all() {
  signalfd(fd_.get(), &watched_, SFD_NONBLOCK | SFD_CLOEXEC);
}

std::optional<signalfd_siginfo> take_signal(int fd) {
  signalfd_siginfo info;
  for (;;) {
    const ssize_t got = read(fd, &info, sizeof info);
    if (got < 0 && errno == EINTR) continue;
    if (got != static_cast<ssize_t>(sizeof info)) return std::nullopt;
    const bool our_own_pipe =
        info.ssi_signo == SIGPIPE && info.ssi_pid == static_cast<std::uint32_t>(getpid());
    if (!our_own_pipe) return info;
  }
}

bool ends_waiting(int signal) {
  return signal != SIGCONT && signal != SIGWINCH && signal != SIGURG;
}

bool asks_to_end(int signal) {
  return signal == SIGHUP || signal == SIGINT || signal == SIGQUIT || signal == SIGTERM;
}

sigset_t ending_signals() {
  sigset_t ending;
  sigemptyset(&ending);
  for (const int signal : {SIGHUP, SIGINT, SIGQUIT, SIGTERM}) sigaddset(&ending, signal);
  return ending;
}

Fd open_ending_signals() {
  const sigset_t ending = ending_signals();
  return Fd(signalfd(-1, &ending, SFD_CLOEXEC | SFD_NONBLOCK));
}

bool asks_batch_to_end(int signal, int stop_signal) {
  return asks_to_end(signal) || (signal == stop_signal && ends_waiting(signal));
}

int fatal_signal(int wait_status) {
  if (WIFSIGNALED(wait_status)) return WTERMSIG(wait_status);
  const int passed_on = WEXITSTATUS(wait_status) - k_exit_signal;
  return asks_to_end(passed_on) || passed_on == SIGKILL ? passed_on : 0;
}

bool is_passed_on(int wait_status) {
  return WIFEXITED(wait_status) && fatal_signal(wait_status) != 0;
}

std::optional<int> parse_signal(std::string_view text) {
  const bool digits = !text.empty() && text[0] >= '0' && text[0] <= '9';
  const auto signal = digits ? to_number<int>(text) : parse_name(text);
  return signal && exists(*signal) ? signal : std::nullopt;
}

std::string signal_name(int signal) {
  if (signal >= SIGRTMIN && signal <= SIGRTMAX)
    return signal == SIGRTMIN ? "RTMIN" : "RTMIN+" + std::to_string(signal - SIGRTMIN);
  const char* name = exists(signal) ? sigabbrev_np(signal) : nullptr;
  return name != nullptr ? name : "signal " + std::to_string(signal);
}

void die_of(int signal) {
  if (is_ignored(signal)) return;
  // Write no core file: it would show klock and not the command. The limit alone is not enough where
  // core_pattern names a program, so the process is also made non-dumpable.
  const rlimit no_core{0, 0};
  setrlimit(RLIMIT_CORE, &no_core);
  prctl(PR_SET_DUMPABLE, 0);
  ::signal(signal, SIG_DFL);
  const sigset_t its_own = only(signal);
  raise(signal);
  sigprocmask(SIG_UNBLOCK, &its_own, nullptr);
}

}  // namespace klock
