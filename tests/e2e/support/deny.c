// SPDX-License-Identifier: MIT
// deny PROGRAM [ARGUMENT...]: runs it where the system call CALL (-DCALL=SYS_clone3) is denied, as the
// profiles of containers do. -DERROR=ENOSYS is an older kernel. With -DFIRST and -DLAST, only if the second
// argument is in that range.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define KILL 0  // as ERROR: the call ends the process with SIGSYS
#ifndef ERROR
#define ERROR EPERM
#endif
#ifndef FIRST
#define FIRST 0
#define LAST 0xffffffff
#endif

int main(int argc, char** argv) {
  struct sock_filter steps[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CALL, 0, 4),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[1])),
      BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, FIRST, 0, 2),
      BPF_JUMP(BPF_JMP | BPF_JGT | BPF_K, LAST, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, ERROR == KILL ? SECCOMP_RET_KILL_PROCESS : SECCOMP_RET_ERRNO | ERROR),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  const struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
  if (argc < 2 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) return 125;
  if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) != 0) return 125;
  execvp(argv[1], argv + 1);
  return 127;
}
