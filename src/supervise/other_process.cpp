// SPDX-License-Identifier: MIT
#include "supervise/other_process.hpp"

#include "util/interrupt.hpp"
#include "util/procfs.hpp"

#include <poll.h>
#include <unistd.h>

#include <cerrno>

extern "C" {  // which the header of glibc 2.36 forgot (bug 29655)
#include <sys/pidfd.h>
}

namespace klock {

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

Fd OtherProcess::copy_descriptor(int fd) const {
  return Fd(pidfd_getfd(fd_.get(), fd, 0));
}

bool OtherProcess::send(int signal) const {
  return pidfd_send_signal(fd_.get(), signal, nullptr, 0) == 0;
}

}  // namespace klock
