// SPDX-License-Identifier: MIT
// A stand-in for sudo and a job of another user; it runs nothing else. The job prints its pid, and lives
// until there is a file "go".
//   become itself    is the job
//   become relay     starts it in a session of its own, and passes TERM on
//   become stubborn  likewise, but the job ignores TERM
//   become careless  likewise, but dies of TERM
//   become daemon    starts it in a session of its own, and ends
#define _GNU_SOURCE
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static int work(void) {
  const uid_t user = geteuid();
  if (setresuid(user, user, user) != 0) return 1;
  printf("%d\n", getpid());
  fflush(stdout);
  while (access("go", F_OK) != 0) usleep(20000);
  return 0;
}

int main(int argc, char** argv) {
  if (argc != 2) return 64;
  if (strcmp(argv[1], "itself") == 0) return work();
  sigset_t awaited;
  sigemptyset(&awaited);
  sigaddset(&awaited, SIGCHLD);
  if (strcmp(argv[1], "careless") != 0) sigaddset(&awaited, SIGTERM);
  sigprocmask(SIG_BLOCK, &awaited, NULL);
  const pid_t job = fork();
  if (job < 0) return 1;
  if (job == 0) {
    setsid();
    if (strcmp(argv[1], "stubborn") != 0) sigprocmask(SIG_UNBLOCK, &awaited, NULL);
    return work();
  }
  if (strcmp(argv[1], "daemon") == 0) return 0;
  while (waitpid(job, NULL, WNOHANG) == 0)
    if (sigwaitinfo(&awaited, NULL) == SIGTERM) kill(job, SIGTERM);
  return 0;
}
