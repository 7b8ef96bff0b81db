// SPDX-License-Identifier: MIT
#include "proc/process_handle.hpp"

#include "proc/process_facts.hpp"
#include "proc/procfs.hpp"
#include "util/interrupt.hpp"
#include "util/small_file.hpp"

#include <poll.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>

namespace klock {
namespace {

constexpr int k_time_to_reap_ms = 50;
constexpr Duration k_poll_without_pidfd = std::chrono::milliseconds(100);

// The argument of the ioctl PIDFD_GET_INFO, which is newer than Debian 12's headers.
struct PidfdInfo {
  static constexpr std::uint64_t k_exit = 1U << 3;

  std::uint64_t mask = k_exit;
  std::array<std::uint32_t, 13> ids{};
  std::int32_t exit_code = 0;
};
constexpr unsigned long k_pidfd_get_info = _IOWR(0xFF, 11, PidfdInfo);

Unexpected<Error> no_process(pid_t pid) {
  return failure(ErrorKind::usage, "there is no process " + std::to_string(pid));
}

}  // namespace

Fd open_pidfd(pid_t pid) {
  return Fd(static_cast<int>(syscall(SYS_pidfd_open, pid, 0)));
}

Result<ProcessHandle> ProcessHandle::open(pid_t pid) {
  Fd fd = open_pidfd(pid);
  if (fd) return ProcessHandle(pid, std::move(fd));
  // EINVAL and ENOENT mean that `pid` is the id of a thread, not of a process.
  if (errno == ESRCH || errno == EINVAL || errno == ENOENT) return no_process(pid);
  return open_by_pid(pid);
}

Result<ProcessHandle> ProcessHandle::open_by_pid(pid_t pid) {
  ProcessHandle process(pid, Fd(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)));
  if (!process.fd_) return system_failure("cannot watch process " + std::to_string(pid), errno);
  process.has_pidfd_ = false;
  // Reject a pid of 0 or less, which kill(2) would take for a whole group of processes.
  if (pid <= 0 || process.has_ended()) return no_process(pid);
  if (const auto facts = is_our_proc() ? facts_of(pid) : std::nullopt) process.started_ = facts->started;
  return process;
}

Instant ProcessHandle::look() const {
  if (has_pidfd_) return k_never;
  if (has_ended()) eventfd_write(fd_.get(), 1);
  return BootClock::now() + k_poll_without_pidfd;
}

bool ProcessHandle::has_ended() const {
  if (has_pidfd_) return wait_ready(fd_.get(), POLLIN, BootClock::now(), {}) == Ready::descriptor;
  if (kill(pid_, 0) != 0 && errno == ESRCH) return true;
  // If /proc cannot be read just now, the process counts as alive.
  const auto facts = started_ ? facts_of(pid_) : std::nullopt;
  return facts && (facts->is_dead() || facts->started != started_);
}

// A process turns from a zombie into a reaped one, so the questions come in that order.
std::optional<int> ProcessHandle::wait_status() const {
  auto zombie = is_our_proc() ? facts_of(pid_) : std::nullopt;
  // /proc shows the status 0 for a zombie that we may not inspect.
  if (zombie && zombie->wait_status == 0 && zombie->is_hidden()) zombie.reset();
  PidfdInfo info;
  const auto ask = [&] {
    info = {};
    return has_pidfd_ && ioctl(fd_.get(), k_pidfd_get_info, &info) == 0;
  };
  const auto has_status = [&] { return (info.mask & PidfdInfo::k_exit) != 0; };
  bool is_answered = ask();
  if (is_answered && !has_status() && !zombie && has_ended()) {
    // /proc does not show the zombie, so give its parent a moment to reap it, which hangs up the pidfd.
    pollfd reaped{fd_.get(), 0, 0};
    poll(&reaped, 1, k_time_to_reap_ms);
    is_answered = ask();
  }
  if (is_answered && has_status()) return info.exit_code;
  return zombie && zombie->is_dead() ? std::optional(zombie->wait_status) : std::nullopt;
}

std::string ProcessHandle::program() const {
  std::string name = read_small_file("/proc/" + std::to_string(pid_) + "/comm", 64);
  if (name.ends_with('\n')) name.pop_back();
  return name;
}

bool ProcessHandle::send(int signal) const {
  return syscall(SYS_pidfd_send_signal, fd_.get(), signal, nullptr, 0) == 0 ||
         (!has_ended() && kill(pid_, signal) == 0);
}

}  // namespace klock
