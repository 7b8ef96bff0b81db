// SPDX-License-Identifier: MIT
#include "flock/flock_file.hpp"

#include "flock/file_name.hpp"
#include "flock/file_tags.hpp"
#include "flock/lock_probe.hpp"
#include "proc/procfs.hpp"
#include "util/files/may_access.hpp"
#include "util/files/same_inode.hpp"
#include "util/signal_set.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>

#include <array>
#include <cerrno>
#include <climits>
#include <cstring>

namespace klock {
namespace {

// flock(2) has no timeout, so a timer signal interrupts it. The signal repeats, because the first one may
// arrive before flock(2) is called.
class Alarm {
 public:
  explicit Alarm(Instant when) {
    sigevent event{};
    event.sigev_notify = SIGEV_SIGNAL;
    event.sigev_signo = SIGRTMIN;
    is_set_ = when != k_never && timer_create(CLOCK_BOOTTIME, &event, &timer_) == 0;
    if (!is_set_) return;
    struct sigaction action {};
    action.sa_handler = [](int) {};
    sigaction(SIGRTMIN, &action, &old_action_);
    const sigset_t alarm = only(SIGRTMIN);
    sigprocmask(SIG_UNBLOCK, &alarm, &old_mask_);
    const itimerspec times{.it_interval = {0, 10'000'000}, .it_value = for_kernel(when)};
    timer_settime(timer_, TIMER_ABSTIME, &times, nullptr);
  }
  ~Alarm() {
    if (!is_set_) return;
    timer_delete(timer_);
    sigprocmask(SIG_SETMASK, &old_mask_, nullptr);
    sigaction(SIGRTMIN, &old_action_, nullptr);
  }
  Alarm(const Alarm&) = delete;
  Alarm& operator=(const Alarm&) = delete;

  bool is_set() const { return is_set_; }

 private:
  bool is_set_ = false;
  timer_t timer_{};
  struct sigaction old_action_ {};
  sigset_t old_mask_{};
};

// Waits for the flock(2) lock until `limit`, and then tries once more without waiting. Returns 0 or an errno
// value.
int flock_until(int fd, int operation, Instant limit) {
  if (BootClock::now() < limit) {
    const Alarm alarm(limit);
    if (limit != k_never && !alarm.is_set()) return ENOMEM;
    while (BootClock::now() < limit) {
      if (::flock(fd, operation) == 0) return 0;
      if (errno != EINTR) return errno;
    }
  }
  return ::flock(fd, operation | LOCK_NB) == 0 ? 0 : errno;
}

Unexpected<Error> cannot_open(int code) {
  ErrorKind kind = ErrorKind::no_file;
  if (code == EROFS || code == ENOSPC) kind = ErrorKind::no_room;
  if (code == ENOMEM || code == EMFILE || code == ENFILE) kind = ErrorKind::system;
  return failure(kind, std::string("cannot open lock file: ") + std::strerror(code),
                 code == ENOENT ? "does its directory exist?" : "");
}

// Where readlink(2) is denied, real_path() leaves the links in, and other hosts would lock another name.
Result<std::string> resolve(const std::string& typed) {
  const std::string path = real_path(typed);
  // A file that has been removed cannot be compared, and keeps its name.
  const bool is_other_file = access(typed.c_str(), F_OK) == 0 && !is_same_inode(path, typed);
  bool is_real = path.starts_with('/') && (path + "/").find("/../") == path.npos && !is_other_file;
  for (std::string start = path; is_real && !start.empty(); start.resize(start.rfind('/')))
    if (struct stat info{}; lstat(start.c_str(), &info) == 0) is_real = !S_ISLNK(info.st_mode);
  if (is_real) return path;
  return failure(ErrorKind::system, "cannot find the file's real path, which names its lock",
                 "allow readlink(2), or use the real path");
}

}  // namespace

Result<FlockFile> FlockFile::open(const std::string& path) {
  FlockFile file;
  file.path_ = path;
  KLOCK_CHECK(file.open_as(O_RDONLY));
  return file;
}

Result<std::string> FlockFile::path_if_opened(const std::string& path) {
  if (may_access(path, R_OK)) return resolve(path);
  if (errno != ENOENT || path.empty()) return cannot_open(errno);
  const std::string directory = path.substr(0, path.rfind('/') + 1);
  // open() creates the target of a dangling link. A loop of links has failed above, with ELOOP.
  if (const std::string target = link_target(path); !target.empty())
    return path_if_opened(target.starts_with('/') ? target : directory + target);
  if (!may_access(directory + ".", W_OK | X_OK)) return cannot_open(errno);
  return resolve(path);
}

Result<FlockFile> FlockFile::inherit(int fd) {
  // Refuse a descriptor that is closed, or close-on-exec: the latter cannot have come from the caller.
  if (fcntl(fd, F_GETFD) != 0)
    return failure(ErrorKind::bad_input, std::strerror(EBADF),
                   "open it for klock, as in ( ... ) " + std::to_string(fd) + ">FILE");
  FlockFile file;
  file.inherited_ = fd;
  return file;
}

// Tries to open the file, to create it with O_EXCL, and to open it again. Plain O_CREAT comes last, and only
// a dangling symbolic link needs it: with fs.protected_regular it fails on another user's file in /tmp, even
// for root.
Status FlockFile::open_as(int access) {
  opened_.reset();
  for (const int creation : {0, O_CREAT | O_EXCL, 0, O_CREAT}) {
    opened_.reset(::open(path_.c_str(), access | creation | O_NOCTTY, 0666));
    if (opened_) return {};
    if (errno != ENOENT && errno != EEXIST) break;
  }
  return cannot_open(errno);
}

bool FlockFile::is_current() const {
  struct stat ours {};
  struct stat named {};
  if (is_inherited() || fstat(fd(), &ours) != 0) return true;
  return stat(path_.c_str(), &named) == 0 && is_same_inode(named, ours);
}

Result<bool> FlockFile::lock(bool shared, Instant limit) {
  for (int access = O_RDONLY;;) {
    const int code = flock_until(fd(), shared ? LOCK_SH : LOCK_EX, limit);
    if (code == 0 && is_current()) return true;
    if (code == EWOULDBLOCK || code == EACCES) return false;
    // NFS grants an exclusive lock only on a file that is open for writing.
    if ((code == EBADF || code == EIO) && !shared && !is_inherited() && access == O_RDONLY)
      access = O_RDWR;
    else if (code != 0)
      return failure(code == ENOLCK || code == ENOMEM ? ErrorKind::system : ErrorKind::bad_input,
                     std::string("cannot lock the file: ") + std::strerror(code));
    Fd previous = std::move(opened_);
    const Status reopened = open_as(access);
    if (reopened) continue;
    // If the directory is gone too, there is no other file to lock, so the removed one has to do.
    if (code != 0 || ::access(path_.c_str(), F_OK) == 0 || errno != ENOENT)
      return Unexpected(reopened.error());
    opened_ = std::move(previous);
    return true;
  }
}

void FlockFile::unlock() const {
  ::flock(fd(), LOCK_UN);
}

// We tag the old descriptor, close our copy, and check whether the tag is still there.
bool FlockFile::reopen_and_check_for_copies() {
  struct stat info {};
  // Opening a device or a FIFO has effects of its own.
  if (fstat(fd(), &info) != 0 || !(S_ISREG(info.st_mode) || S_ISDIR(info.st_mode))) return false;
  Fd again(::open(proc_path().c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  if (!again) return true;
  const auto tag = tag_description(fd(), "copies");
  opened_ = std::move(again);
  if (tag && is_tag_absent(fd(), *tag)) return false;
  return LockProbe(proc_path()).is_locked(true) != false;
}

void FlockFile::hide_from_command() const {
  fcntl(fd(), F_SETFD, FD_CLOEXEC);
}

std::string FlockFile::proc_path() const {
  return "/proc/self/fd/" + std::to_string(fd());
}

Result<std::string> FlockFile::path() const {
  std::array<char, PATH_MAX> buffer;
  const ssize_t length = readlink(proc_path().c_str(), buffer.data(), buffer.size());
  if (length <= 0 && is_inherited()) return system_failure("cannot find the file's path in /proc", errno);
  if (length <= 0) return resolve(path_);
  std::string found(buffer.data(), static_cast<std::size_t>(length));
  constexpr std::string_view k_removed = " (deleted)";
  if (found.ends_with(k_removed) && !is_same_inode(found, proc_path()))
    found.resize(found.size() - k_removed.size());
  return found.starts_with('/') ? found : std::string();
}

}  // namespace klock
