// SPDX-License-Identifier: MIT
// klock's exit statuses, as listed under EXIT STATUS in klock(1), and the status for each kind of error.
#pragma once

#include "util/result.hpp"

namespace klock {

enum ExitStatus : int {
  k_exit_ok = 0,
  k_exit_no = 1,       // the plain "no" of status, release and the like
  k_exit_warning = 1,  // `klock doctor` has found a warning
  k_exit_danger = 2,   // `klock doctor` has found a danger
  k_exit_usage = 64,
  k_exit_bad_input = 65,
  k_exit_no_file = 66,
  k_exit_unavailable = 69,
  k_exit_internal = 70,
  k_exit_system = 71,
  k_exit_no_room = 73,
  k_exit_unmarked = 74,
  k_exit_busy = 75,
  k_exit_overdue = 76,
  k_exit_refused = 77,
  k_exit_config = 78,
  k_exit_lost = 79,
  k_exit_item_failed = 123,
  k_exit_max_hold = 124,
  k_exit_cannot_execute = 126,
  k_exit_not_found = 127,
  k_exit_signal = 128  // the status is this value plus the signal's number
};

constexpr int exit_status(ErrorKind kind) {
  switch (kind) {
    case ErrorKind::usage:
      return k_exit_usage;
    case ErrorKind::config:
    case ErrorKind::evicting:
      return k_exit_config;
    case ErrorKind::unreachable:
    case ErrorKind::not_ready:
    case ErrorKind::unsafe:
    case ErrorKind::protocol:
      return k_exit_unavailable;
    case ErrorKind::refused:
      return k_exit_refused;
    case ErrorKind::forced:
      return k_exit_lost;
    case ErrorKind::bad_input:
      return k_exit_bad_input;
    case ErrorKind::no_file:
      return k_exit_no_file;
    case ErrorKind::no_room:
      return k_exit_no_room;
    case ErrorKind::unmarked:
      return k_exit_unmarked;
    case ErrorKind::no_program:
      return k_exit_not_found;
    case ErrorKind::bad_program:
      return k_exit_cannot_execute;
    case ErrorKind::system:
      return k_exit_system;
    case ErrorKind::internal:
      return k_exit_internal;
  }
  return k_exit_internal;
}

// Whether a start that ends with this error before any work is a refused one.
constexpr bool is_refusal(ErrorKind kind) {
  const int status = exit_status(kind);
  return status == k_exit_usage || status == k_exit_bad_input || status == k_exit_no_file ||
         status == k_exit_no_room || status == k_exit_refused || status == k_exit_config;
}

}  // namespace klock
