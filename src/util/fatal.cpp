// SPDX-License-Identifier: MIT
#include "util/fatal.hpp"

#include "util/exit_status.hpp"

#include <unistd.h>

#include <string_view>
#include <utility>

namespace klock {
namespace {

struct FatalOutput {
  pid_t process = 0;
  std::string text;
};

FatalOutput& fatal_output() {
  static FatalOutput output;
  return output;
}

void write_if_possible(int fd, std::string_view text) {
  [[maybe_unused]] const ssize_t written = write(fd, text.data(), text.size());
}

}  // namespace

void fail_fatally(const char* what) {
  for (const char* part : {"klock: internal error: ", what, "\n"}) write_if_possible(STDERR_FILENO, part);
  if (fatal_output().process == getpid()) write_if_possible(STDOUT_FILENO, fatal_output().text);
  _exit(k_exit_internal);
}

void set_fatal_output(std::string text) {
  fatal_output() = {getpid(), std::move(text)};
}

}  // namespace klock
