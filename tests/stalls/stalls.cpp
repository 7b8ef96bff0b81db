// SPDX-License-Identifier: MIT
// Makes klock pause at random around its system calls, as preemption on a busy host would. The linker puts
// each function here in the place of the C library's; CMakeLists.txt finds their names in this file.
#include "util/clock.hpp"
#include "util/random.hpp"

#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdint>
#include <thread>

namespace {

// A process pauses for a tenth of the time at most, so that the deadlines of the tests still hold.
constexpr std::int64_t k_period_ms = 2000;
constexpr std::int64_t k_budget_ms = 200;

std::atomic<std::int64_t> period;
std::atomic<std::int64_t> spent_ms;

void stall(std::uint64_t percent, std::uint64_t least_ms, std::uint64_t most_ms) {
  const int error = errno;
  if (klock::random_below(100) < percent) {
    const std::int64_t now =
        klock::BootClock::now().time_since_epoch() / std::chrono::milliseconds(k_period_ms);
    if (period.exchange(now) != now) spent_ms = 0;
    const auto length = static_cast<std::int64_t>(least_ms + klock::random_below(most_ms - least_ms));
    if (spent_ms.fetch_add(length) < k_budget_ms)
      std::this_thread::sleep_for(std::chrono::milliseconds(length));
  }
  errno = error;
}

// Races need processes of different speeds. So a quarter of the processes pause often and briefly, a quarter
// seldom and for longer, and the others only after they have started a process.
void stall_by_pid() {
  const pid_t kind = getpid() % 4;
  if (kind == 0) stall(12, 5, 25);
  if (kind == 1) stall(3, 40, 120);
}

void stall_after_fork() {
  stall(20, 30, 80);
}

}  // namespace

// Each wrapped function takes at most six arguments, all of which are passed in integer registers.
using Word = std::intptr_t;
#define STALL(name, after)                                                               \
  Word real_##name(Word, Word, Word, Word, Word, Word) asm("__real_" #name);             \
  Word stalling_##name(Word, Word, Word, Word, Word, Word) asm("__wrap_" #name);         \
  Word stalling_##name(Word one, Word two, Word three, Word four, Word five, Word six) { \
    stall_by_pid();                                                                      \
    const Word result = real_##name(one, two, three, four, five, six);                   \
    after();                                                                             \
    return result;                                                                       \
  }

STALL(clone, stall_after_fork)
STALL(fork, stall_after_fork)
STALL(posix_spawnp, stall_after_fork)
STALL(_exit, stall_by_pid)
STALL(close_range, stall_by_pid)
STALL(connect, stall_by_pid)
STALL(execve, stall_by_pid)
STALL(flock, stall_by_pid)
STALL(getdents64, stall_by_pid)
STALL(inotify_add_watch, stall_by_pid)
STALL(kill, stall_by_pid)
STALL(pidfd_send_signal, stall_by_pid)
STALL(poll, stall_by_pid)
STALL(prctl, stall_by_pid)
STALL(pwrite64, stall_by_pid)
STALL(renameat, stall_by_pid)
STALL(send, stall_by_pid)
STALL(sendmsg, stall_by_pid)
STALL(setpgid, stall_by_pid)
STALL(setsid, stall_by_pid)
STALL(tcsetpgrp, stall_by_pid)
STALL(unlinkat, stall_by_pid)
STALL(waitid, stall_by_pid)
STALL(write, stall_by_pid)
