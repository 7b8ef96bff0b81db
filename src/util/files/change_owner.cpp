// SPDX-License-Identifier: MIT
#include "util/files/change_owner.hpp"

#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>

namespace klock {

bool change_owner(int fd, uid_t user, gid_t group) {
  struct stat info {};
  if (fstat(fd, &info) == 0 && info.st_uid == user && info.st_gid == group) return true;
  const auto child =
      static_cast<pid_t>(prctl(PR_GET_SECCOMP) > 0 ? syscall(SYS_clone, 0L, 0L, 0L, 0L, 0L) : -1);
  if (child < 0) return fchown(fd, user, group) == 0;
  if (child == 0) {
    prctl(PR_SET_DUMPABLE, 0);
    _exit(fchown(fd, user, group) == 0 ? 0 : 1);
  }
  int status = -1;
  TEMP_FAILURE_RETRY(waitpid(child, &status, __WALL));
  return status == 0;
}

}  // namespace klock
