// SPDX-License-Identifier: MIT
#include "util/system_calls.hpp"

#include "util/exit_status.hpp"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <thread>

namespace klock {
namespace {

Error denied_call(const char* call, int code) {
  Error error = system_failure(std::string("cannot use ") + call + "(2)", code).error;
  error.hint = "allow that call in the seccomp profile";
  return error;
}

}  // namespace

void exit_for_call(const char* call) {
  const Error error = denied_call(call, errno);
  const std::string line = "klock: " + error.what + "; " + error.hint.text + "\n";
  [[maybe_unused]] const ssize_t written = write(STDERR_FILENO, line.data(), line.size());
  _exit(k_exit_system);
}

int poll_or_fail(std::span<pollfd> fds, int timeout_ms) {
  const int ready = poll(fds.data(), fds.size(), timeout_ms);
  if (ready >= 0) return ready;
  if (errno == EINTR) return 0;
  if (errno != ENOMEM && errno != EAGAIN) return -1;
  // The caller tries again at once, and must not spin while the kernel is short of memory.
  if (timeout_ms != 0) std::this_thread::sleep_for(std::chrono::milliseconds(10));
  return 0;
}

int poll_or_exit(std::span<pollfd> fds, int timeout_ms) {
  const int ready = poll_or_fail(fds, timeout_ms);
  if (ready < 0) exit_for_call("poll");
  return ready;
}

Status check_calls_for_waiting() {
  const auto denied = [](const char* call) { return Unexpected(denied_call(call, errno)); };
  siginfo_t child{};
  if (poll(nullptr, 0, 0) < 0 && errno != EINTR) return denied("poll");
  if (waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) != 0 && errno != ECHILD) return denied("waitid");
  // The C library assumes that getpid() and getppid() cannot fail, so a denied call returns the negated error
  // number and does not set errno.
  const pid_t self = getpid();
  if (self < 0) return Unexpected(denied_call("getpid", -self));
  if (const pid_t parent = getppid(); parent < 0) return Unexpected(denied_call("getppid", -parent));
  if (getpgid(0) < 0) return denied("getpgid");
  if (kill(self, 0) != 0) return denied("kill");
  return {};
}

// Without WEXITED, waitid(2) passes over the dead.
bool has_living_child() {
  siginfo_t info{};
  return waitid(P_ALL, 0, &info, WSTOPPED | WNOHANG | WNOWAIT) == 0;
}

bool is_our_zombie(pid_t pid) {
  siginfo_t info{};
  return pid > 0 && waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
         info.si_pid == pid;
}

bool is_subreaper() {
  int flag = 0;
  return prctl(PR_GET_CHILD_SUBREAPER, &flag) == 0 && flag != 0;
}

}  // namespace klock
