// SPDX-License-Identifier: MIT
// How klock reports failures: Error, Result<T>, and the macros that pass an error on to the caller.
#pragma once

#include "util/expected.hpp"
#include "util/text/hint.hpp"

#include <string>
#include <utility>

namespace klock {

// The few kinds of failure that someone can act on. The number after each is its exit status
// (exit_status.hpp). What a lock can answer (held, busy, not mine, gone) is never an error: those are values.
enum class ErrorKind {
  usage,        // the command line is wrong                      64
  config,       // a file or the environment is wrong             78
  evicting,     // the store drops keys, so it gives no lock      78
  unreachable,  // the store gave no usable answer in time        69
  not_ready,    // the store is there, but takes no locks now     69
  unsafe,       // the store keeps the lock less safely than asked 69
  refused,      // the store understood us and said no            77
  protocol,     // the other side does not speak our protocol     69
  forced,       // somebody ended the hold                        79
  bad_input,    // the FD of `flock`, or the list of `each`       65
  no_file,      // a FILE of the line cannot be opened            66
  no_room,      // a file cannot be created or written            73
  unmarked,     // work has succeeded, but has no mark          74
  no_program,   // the command is not found                       127
  bad_program,  // the command cannot be executed                 126
  system,       // an operating system call failed                71
  internal      // a fault of klock itself                        70
};

// An error is shown as "klock: NAME: <what> (<store>); <hint>". So `what` begins in lower case, has no full
// stop, and contains no secret.
struct Error {
  ErrorKind kind;
  std::string what;
  Hint hint = {};
  bool was_in_progress = false;  // for a first request: the server was still answering at the deadline
  bool is_of_login = false;      // so any further request would fail too
};

template <class T>
using Result = Expected<T, Error>;
using Status = Result<void>;

inline Unexpected<Error> failure(ErrorKind kind, std::string what, Hint hint = {}) {
  return Unexpected<Error>(Error{kind, std::move(what), std::move(hint)});
}

// Whether the error may be temporary, so that a retry makes sense.
constexpr bool is_transient(ErrorKind kind) {
  return kind == ErrorKind::unreachable || kind == ErrorKind::not_ready;
}

// "<what>: <strerror(code)>" as ErrorKind::system; `code` is an errno value.
Unexpected<Error> system_failure(const std::string& what, int code);

}  // namespace klock

// If `expression` gives an error, KLOCK_TRY and KLOCK_CHECK return that error from the enclosing function.
// Otherwise KLOCK_TRY binds the value to `name`.
#define KLOCK_CONCAT_(a, b) a##b
#define KLOCK_CONCAT(a, b) KLOCK_CONCAT_(a, b)
#define KLOCK_TRY_IMPL(temp, name, expression)                    \
  auto temp = (expression);                                       \
  if (!temp) return ::klock::Unexpected(std::move(temp).error()); \
  auto name = *std::move(temp)
#define KLOCK_TRY(name, expression) KLOCK_TRY_IMPL(KLOCK_CONCAT(try_, __LINE__), name, expression)
#define KLOCK_CHECK(expression)                                                                     \
  do {                                                                                              \
    if (auto check_ = (expression); !check_) return ::klock::Unexpected(std::move(check_).error()); \
  } while (false)
