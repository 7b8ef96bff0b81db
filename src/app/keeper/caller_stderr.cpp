// SPDX-License-Identifier: MIT
#include "app/keeper/caller_stderr.hpp"

#include "flock/file_name.hpp"
#include "proc/process_facts.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/files/descriptors.hpp"
#include "util/files/same_inode.hpp"
#include "util/interrupt.hpp"
#include "util/small_file.hpp"
#include "util/threads/thread.hpp"

#include <fcntl.h>
#include <linux/kcmp.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/un.h>
#include <unistd.h>

namespace klock {
namespace {

constexpr char k_own_stderr[] = "/proc/self/fd/2";
constexpr int k_for_messages = O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;

// Returns the lines of an fdinfo text that identify the file. Before Linux 5.14 they identify only its mount.
std::string file_of(const std::string& info) {
  std::string lines;
  for (const char* name : {"\nino:", "\nmnt_id:"})
    if (const auto at = info.find(name); at != std::string::npos)
      lines += info.substr(at, info.find('\n', at + 1) - at);
  return lines;
}

bool is_stderr_of(pid_t pid, const Fd& file) {
  struct stat ours {};
  if (fstat(file.get(), &ours) != 0) return false;
  if (is_our_proc()) return is_same_inode(ours, in_proc(pid, "fd/2"));
  const long order = syscall(SYS_kcmp, getpid(), pid, KCMP_FILE, file.get(), STDERR_FILENO);
  // If the kernel does not tell, we keep only a file whose end nobody waits for.
  return order < 0 ? !S_ISFIFO(ours.st_mode) && !S_ISSOCK(ours.st_mode) : order == 0;
}

// A daemon that has no use for its standard error must not swallow a message that the caller could get.
bool is_null_device(const Fd& file) {
  struct stat info {};
  return fstat(file.get(), &info) == 0 && S_ISCHR(info.st_mode) && info.st_rdev == makedev(1, 3);
}

// Opens `place` with our own rights, which may be root's. So we check by `info`, an fdinfo text, that a
// process has had that very file open for writing, and return an invalid Fd if it has not. The mode and the
// file's identity come from one read, because the process may change its descriptor at any time.
Fd open_as_described(const Fd& place, const std::string& info) {
  if (!place || is_null_device(place)) return {};
  if ((open_flags_in(info).value_or(O_RDONLY) & O_ACCMODE) == O_RDONLY) return {};
  const std::string number = std::to_string(place.get());
  if (file_of(info) != file_of(read_small_file("/proc/self/fdinfo/" + number, 256))) return {};
  return Fd(::open(("/proc/self/fd/" + number).c_str(), k_for_messages));
}

Fd open_stderr_anew(pid_t pid) {
  if (!is_our_proc()) return {};
  const Fd place(::open(in_proc(pid, "fd/2").c_str(), O_PATH | O_CLOEXEC));
  return open_as_described(place, read_small_file(in_proc(pid, "fdinfo/2"), 256));
}

std::shared_ptr<const Fd> if_writable(const std::shared_ptr<const Fd>& file) {
  return wait_ready(file->get(), POLLOUT, BootClock::now(), {}) == Ready::descriptor ? file : nullptr;
}

// A pipe without a reader opens all the same.
bool reaches_somebody(const Fd& file) {
  pollfd broken{file.get(), 0, 0};
  return file && !is_null_device(file) && poll(&broken, 1, 0) == 0;
}

// A line that begins with "klock: " is a valid entry as it is.
Fd open_system_log() {
  const sockaddr_un address{.sun_family = AF_UNIX, .sun_path = "/dev/log"};
  Fd log(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (connect(log.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) log.reset();
  return log;
}

// Opens the standard error of the first reachable process. If that is the file `inherited`, returns
// `inherited`, or nullptr if the file cannot take output now. Writing a line to the result does not block,
// unless the file system hangs.
std::shared_ptr<const Fd> open_stderr(const std::vector<pid_t>& processes,
                                      const std::shared_ptr<const Fd>& inherited) {
  for (const pid_t pid : processes) {
    if (inherited && is_stderr_of(pid, *inherited)) return if_writable(inherited);
    if (Fd file = open_stderr_anew(pid)) return std::make_shared<const Fd>(std::move(file));
  }
  return nullptr;
}

}  // namespace

CallerStderr::CallerStderr() {
  struct stat info {};
  const int flags = fcntl(STDERR_FILENO, F_GETFL);
  if (fstat(STDERR_FILENO, &info) != 0 || (flags & O_ACCMODE) == O_RDONLY) return;
  if (S_ISREG(info.st_mode)) fcntl(STDERR_FILENO, F_SETFL, flags | O_APPEND);
  if (S_ISSOCK(info.st_mode) || access(k_own_stderr, F_OK) != 0 ||
      (access(k_own_stderr, W_OK) != 0 && (S_ISREG(info.st_mode) || errno == EACCES)))
    inherited_ = std::make_shared<const Fd>(fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1));
  // A regular file goes by its name, so that we do not keep its file system busy. A terminal must not,
  // because its name passes to the next user.
  if (inherited_) return;
  std::string name = S_ISREG(info.st_mode) ? real_path(k_own_stderr) : "";
  if (name.starts_with("/proc/"))
    name.clear();  // the file has no name, like the one in which cron collects its mail
  original_ = std::make_shared<const FileReference>(k_own_stderr, std::move(name));
}

void CallerStderr::write(std::vector<pid_t> processes, std::function<void()> write, bool keep, int harmless,
                         Instant deadline) {
  const auto task = std::make_shared<std::packaged_task<Shared()>>(
      [processes = std::move(processes), write = std::move(write), inherited = inherited_, kept = kept_,
       original = original_, harmless] {
        Shared file = open_stderr(processes, inherited);
        if (!file && kept && reaches_somebody(*kept)) file = kept;  // the stop may have ended a tee(1)
        if (!file && inherited) file = if_writable(inherited);
        if (!file && original) file = std::make_shared<const Fd>(original->open(k_for_messages));
        const Fd log = file && reaches_somebody(*file) ? Fd() : open_system_log();
        if ((!log && !file) || dup2(log ? log.get() : file->get(), STDERR_FILENO) < 0) return file;
        write();
        detach_stdio(harmless);
        return file;
      });
  std::future<Shared> written = task->get_future();
  const auto perform = [task] { (*task)(); };
  Thread thread;
  if (thread.start(perform) != 0) perform();  // the local store must work without threads
  thread.detach();
  if (written.wait_for(deadline - BootClock::now()) != std::future_status::ready)
    return late_.push_back(std::move(written));
  if (keep) kept_ = written.get();
}

void CallerStderr::await_late_writes(Instant deadline) const {
  for (const std::future<Shared>& written : late_) written.wait_for(deadline - BootClock::now());
}

void CallerStderr::keep_pipe_of(pid_t process) {
  if (process == 0) return kept_.reset();
  if (kept_ && is_stderr_of(process, *kept_)) return;
  Fd pipe = pipe_at(in_proc(process, "fd/2")) != 0 ? open_stderr_anew(process) : Fd();
  // A process that is ending has closed its descriptors, and that is when we need ours.
  if (const auto facts = facts_of(process); facts && !facts->is_exiting)
    kept_ = pipe ? std::make_shared<const Fd>(std::move(pipe)) : nullptr;
}

void CallerStderr::forget_unless_used_by(pid_t process) {
  if (inherited_ && !is_stderr_of(process, *inherited_)) inherited_.reset();
}

void CallerStderr::forget_once_closed_by(pid_t process) {
  if (!inherited_ || !is_our_proc() || is_stderr_of(process, *inherited_)) return;
  const std::string ours = link_target("/proc/self/fd/" + std::to_string(inherited_->get()));
  const auto has_closed_it = [&] {
    return !any_descriptor(process, [&](const std::string& link) { return link_target(link) == ours; });
  };
  if (!has_closed_it()) return;
  const auto facts = facts_of(process);
  if (!facts || facts->is_exiting || facts->is_hidden()) return;
  // A running shell moves its standard error for each redirection of a builtin, so a search can miss it.
  if (!is_shell(*facts) || holds_while_asleep(*facts, has_closed_it)) inherited_.reset();
}

}  // namespace klock
