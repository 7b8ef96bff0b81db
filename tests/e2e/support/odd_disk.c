// SPDX-License-Identifier: MIT
// For LD_PRELOAD: syncfs(2) of a directory below $ODD_DISK creates the file "flushing", and waits until the
// file "flushed" exists. It then fails with EIO if that file is not empty. sync(2) adds a line to
// $ODD_SYNC/flushing, and waits for $ODD_SYNC/flushed.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int syncfs(int fd) {
  char link[64];
  char path[4096] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const char* const disk = getenv("ODD_DISK");
  if (readlink(link, path, sizeof path - 1) < 0 || disk == NULL || strncmp(path, disk, strlen(disk)) != 0)
    return (int)syscall(SYS_syncfs, fd);
  close(open("flushing", O_WRONLY | O_CREAT, 0644));
  struct stat result;
  while (stat("flushed", &result) != 0) usleep(10000);
  errno = EIO;
  return result.st_size == 0 ? 0 : -1;
}

void sync(void) {
  const char* const directory = getenv("ODD_SYNC");
  if (directory == NULL) {
    syscall(SYS_sync);
    return;
  }
  char path[4096];
  snprintf(path, sizeof path, "%s/flushing", directory);
  const int file = open(path, O_WRONLY | O_CREAT | O_APPEND, 0644);
  dprintf(file, "%d\n", getpid());
  close(file);
  snprintf(path, sizeof path, "%s/flushed", directory);
  while (access(path, F_OK) != 0) usleep(10000);
}
