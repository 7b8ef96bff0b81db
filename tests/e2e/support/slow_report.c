// SPDX-License-Identifier: MIT
// For LD_PRELOAD: after each message that it receives, such as a report of its guard, the program sleeps for
// as long as the file "pause" exists. Unlike a program that strace holds back, it looks asleep in /proc.
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

static pid_t program;

__attribute__((constructor)) static void spare_the_children(void) {
  program = getpid();
  unsetenv("LD_PRELOAD");
}

ssize_t recv(int fd, void* buffer, size_t size, int flags) {
  const ssize_t received = recvfrom(fd, buffer, size, flags, NULL, NULL);
  while (received > 0 && getpid() == program && access("pause", F_OK) == 0) usleep(100000);
  return received;
}
