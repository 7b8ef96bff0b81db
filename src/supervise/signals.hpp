// SPDX-License-Identifier: MIT
// Receives klock's signals through a descriptor, classifies them, and converts between their names and
// numbers.
#pragma once

#include "util/fd.hpp"
#include "util/result.hpp"

#include <signal.h>
#include <sys/signalfd.h>

#include <optional>
#include <string>
#include <string_view>

namespace klock {

// Returns the next pending signal of a signalfd, if any, without blocking. A SIGPIPE that we caused
// ourselves, by writing to a closed pipe, is dropped.
std::optional<signalfd_siginfo> take_signal(int fd);

// Blocks each signal that can be caught and forwarded, and makes it readable from fd(). It leaves alone the
// synchronous faults (SEGV, BUS, FPE, ILL, TRAP, SYS, ABRT), TSTP, TTIN, TTOU, and any signal that was
// ignored when klock started (nohup). SIGCHLD is blocked but not read, and is reset to its default, as an
// inherited SIG_IGN would make wait(2) fail. The command gets the original mask and dispositions back. Call
// open() before anything else, while the process has one thread. take() returns each signal once. Only for
// the klock process.
class SignalReader {
 public:
  // At first only signals that end a wait (ends_waiting) show in fd(); the others stay pending until
  // watch_all(). Errors: system.
  static Result<SignalReader> open();
  void watch_all();
  // A reader in the state that open() has left, with the same signal mask, for a forked child or for the next
  // run of this process. Pending signals stay pending. Errors: system.
  Result<SignalReader> reopen() const;

  int fd() const { return fd_.get(); }
  std::optional<signalfd_siginfo> take() { return take_signal(fd_.get()); }

  // The signal state that klock started with, which the command must get back.
  const sigset_t& original_mask() const { return original_mask_; }
  bool chld_was_ignored() const { return chld_was_ignored_; }

 private:
  Fd fd_;
  sigset_t watched_{};
  sigset_t original_mask_{};
  bool chld_was_ignored_ = false;
};

// Whether the arrival of `signal` ends a wait for the lock. True for every signal except CONT, WINCH and URG,
// which by default do not end a process.
bool ends_waiting(int signal);

// True for HUP, INT, QUIT and TERM, whose sender wants the command to end.
bool asks_to_end(int signal);
sigset_t ending_signals();
// A descriptor that is readable while one of these four signals is blocked and pending. Invalid on failure.
Fd open_ending_signals();

// For `klock each`: asks_to_end(), or the `stop_signal` of its items unless that is CONT, WINCH or URG.
bool asks_batch_to_end(int signal, int stop_signal);

// The signal that has ended a process with this wait status, or 0. A shell passes the death of its last
// command on as the status 128 + N, which counts too for the signals that people send to end a job.
int fatal_signal(int wait_status);
// Whether the process has only exited with the status of a fatal_signal(), and was not killed itself.
bool is_passed_on(int wait_status);

// Parses "TERM", "SIGTERM", "RTMIN+1" (in upper or lower case) or a number. Returns nullopt if there is no
// such signal.
std::optional<int> parse_signal(std::string_view text);
std::string signal_name(int signal);  // "TERM", "RTMIN+1", or "signal 99" for an unknown number

// Ends this process by `signal`, as if klock had never caught it, but writes no core file. Returns only if
// the signal is ignored or does not end a process.
void die_of(int signal);

}  // namespace klock
