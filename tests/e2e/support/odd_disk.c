// SPDX-License-Identifier: MIT
// For LD_PRELOAD. The files that follow are in the directory $ODD_FILES.
// - syncfs(2) of the file system of $ODD_DISK adds its pid to the file "flushing", and waits until the file
//   "flushed" exists. It then fails with EIO if that file is not empty.
// - statx(2) of the path "slow" does the same with "looking" and "looked", but never fails.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

// Returns the size of the file `end`.
static off_t stall(const char* begin, const char* end) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%s", getenv("ODD_FILES"), begin);
  const int file = open(path, O_WRONLY | O_CREAT | O_APPEND, 0644);
  dprintf(file, "%d\n", getpid());
  close(file);
  snprintf(path, sizeof path, "%s/%s", getenv("ODD_FILES"), end);
  struct stat result;
  while (stat(path, &result) != 0) usleep(10000);
  return result.st_size;
}

int syncfs(int fd) {
  const char* const path = getenv("ODD_DISK");
  struct stat disk, file;
  if (path == NULL || stat(path, &disk) != 0 || fstat(fd, &file) != 0 || file.st_dev != disk.st_dev)
    return (int)syscall(SYS_syncfs, fd);
  if (stall("flushing", "flushed") == 0) return 0;
  errno = EIO;
  return -1;
}

int statx(int directory, const char* path, int flags, unsigned mask, struct statx* result) {
  if (strcmp(path, "slow") == 0) stall("looking", "looked");
  return (int)syscall(SYS_statx, directory, path, flags, mask, result);
}
