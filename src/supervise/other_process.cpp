// SPDX-License-Identifier: MIT
#include "supervise/other_process.hpp"

#include "util/interrupt.hpp"
#include "util/procfs.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

extern "C" {  // which the header of glibc 2.36 forgot (bug 29655)
#include <sys/pidfd.h>
}

namespace klock {
namespace {

bool is_regular_file(int fd) {
  struct stat file {};
  return fstat(fd, &file) == 0 && S_ISREG(file.st_mode);
}

}  // namespace

Result<OtherProcess> OtherProcess::open(pid_t pid) {
  Fd fd(pidfd_open(pid, 0));
  if (fd) return OtherProcess(pid, std::move(fd));
  const std::string number = std::to_string(pid);
  // EINVAL: a thread's number.
  if (errno == ESRCH || errno == EINVAL) return failure(ErrorKind::usage, "there is no process " + number);
  return system_failure("cannot watch process " + number, errno);
}

bool OtherProcess::has_ended() const {
  return wait_ready(fd_.get(), POLLIN, BootClock::now(), {}) == Ready::descriptor;
}

std::string OtherProcess::program() const {
  std::string name = read_small_file("/proc/" + std::to_string(pid_) + "/comm", 64);
  if (name.ends_with('\n')) name.pop_back();
  return name;
}

Fd OtherProcess::share_log_file() const {
  Fd fd(pidfd_getfd(fd_.get(), STDERR_FILENO, 0));
  return is_regular_file(fd.get()) ? std::move(fd) : Fd();
}

void OtherProcess::protect_log_file() const {
  if (is_regular_file(STDERR_FILENO) && !share_log_file())
    fcntl(STDERR_FILENO, F_SETFL, fcntl(STDERR_FILENO, F_GETFL) | O_APPEND);
}

Fd OtherProcess::open_stderr() const {
  if (Fd log = share_log_file()) return log;
  const std::string path = "/proc/" + std::to_string(pid_) + "/fd/2";
  // In a file it must not overwrite what is there.
  Fd fd(::open(path.c_str(), O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
  // As long as it lives, nobody else has its number.
  return fd && !has_ended() ? std::move(fd) : Fd();
}

bool OtherProcess::send(int signal) const {
  return pidfd_send_signal(fd_.get(), signal, nullptr, 0) == 0;
}

}  // namespace klock
