// SPDX-License-Identifier: MIT
#include "util/command_line.hpp"

#include <algorithm>
#include <cstring>
#include <span>

namespace klock {
namespace {

// The kernel puts the arguments one behind the other. The span leaves out the last NUL.
std::span<char> argument_bytes;

}  // namespace

void note_command_line(int argc, char** argv) {
  if (argc < 1) return;
  char* end = argv[0] + std::strlen(argv[0]);
  for (int i = 1; i < argc && argv[i] == end + 1; ++i) end = argv[i] + std::strlen(argv[i]);
  argument_bytes = {argv[0], end};
}

void set_command_line(std::string_view text) {
  std::ranges::fill(argument_bytes, '\0');
  text.copy(argument_bytes.data(), argument_bytes.size());
}

}  // namespace klock
