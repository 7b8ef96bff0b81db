// SPDX-License-Identifier: MIT
#include "supervise/others_stderr.hpp"

#include "util/interrupt.hpp"
#include "util/procfs.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>

namespace klock {
namespace {

// All zeros for an invalid descriptor.
struct stat file_facts(const Fd& file) {
  struct stat facts {};
  fstat(file.get(), &facts);
  return facts;
}

Fd copy_of(int fd) {
  return Fd(fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1));
}

}  // namespace

OthersStderr::OthersStderr(const OtherProcess& process)
    : process_(process), proc_("/proc/" + std::to_string(process.pid())) {
  if (process_.copy_descriptor(STDERR_FILENO)) return;
  Fd ours = copy_of(STDERR_FILENO);
  const mode_t kind = file_facts(ours).st_mode;
  if (S_ISREG(kind)) fcntl(ours.get(), F_SETFL, fcntl(ours.get(), F_GETFL) | O_APPEND);
  if (S_ISSOCK(kind) && is_its(ours)) socket_ = std::move(ours);
}

bool OthersStderr::is_its(const Fd& file) const {
  struct stat its {};
  const struct stat ours = file_facts(file);
  return stat((proc_ + "/fd/2").c_str(), &its) == 0 && its.st_ino == ours.st_ino && its.st_dev == ours.st_dev;
}

// Reads the access mode and the file's identity together, as the process may change its descriptor at any
// time. Before Linux 5.14 only the mode is available.
bool OthersStderr::is_open_to_write(const Fd& file) const {
  const std::string info = read_small_file(proc_ + "/fdinfo/2", 256);
  const auto flags = info.find("flags:");
  if (flags == std::string::npos || (std::strtoul(&info[flags + 6], nullptr, 8) & O_ACCMODE) == O_RDONLY)
    return false;
  const std::string ours = read_small_file("/proc/self/fdinfo/" + std::to_string(file.get()), 256);
  const auto line = [](const std::string& text, const char* name) {
    const auto at = text.find(name);
    return at == std::string::npos ? "" : text.substr(at, text.find('\n', at + 1) - at);
  };
  return line(info, "\nino:") == line(ours, "\nino:") && line(info, "\nmnt_id:") == line(ours, "\nmnt_id:");
}

// With our own rights, which may be root's.
Fd OthersStderr::open_anew() const {
  const Fd place(::open((proc_ + "/fd/2").c_str(), O_PATH | O_CLOEXEC));
  // As long as it lives, its pid cannot be reused.
  if (!place || !is_open_to_write(place) || process_.has_ended()) return {};
  const std::string path = "/proc/self/fd/" + std::to_string(place.get());
  return Fd(::open(path.c_str(), O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
}

Fd OthersStderr::open() const {
  Fd shared = socket_ && is_its(socket_) ? copy_of(socket_.get()) : process_.copy_descriptor(STDERR_FILENO);
  const mode_t kind = file_facts(shared).st_mode;
  if (S_ISREG(kind)) return shared;  // with its offset, and its rights
  if (!S_ISSOCK(kind)) return open_anew();
  const bool has_room = wait_ready(shared.get(), POLLOUT, BootClock::now(), {}) == Ready::descriptor;
  return has_room ? std::move(shared) : Fd();
}

}  // namespace klock
