// SPDX-License-Identifier: MIT
// Preloaded, it lets each flush of a disk last for as long as the file KLOCK_FAULT_DISK exists.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int syncfs(int fd) {
  const char* const path = getenv("KLOCK_FAULT_DISK");
  while (fd >= 0 && path != NULL && access(path, F_OK) == 0) usleep(10000);
  return (int)syscall(SYS_syncfs, fd);
}
