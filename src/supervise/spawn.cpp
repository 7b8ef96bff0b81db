// SPDX-License-Identifier: MIT
#include "supervise/spawn.hpp"

#include "util/fd.hpp"
#include "util/files/descriptors.hpp"

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <string_view>
#include <vector>

// The thread sanitizer takes every clone(2) for a fork. After a child that shares our memory, the sanitizer
// no longer sees the guard's mutexes, and reports races. It does not intercept glibc's other name for clone.
#ifdef __SANITIZE_THREAD__
extern "C" int __clone(int (*function)(void*), void* stack, int flags, void* argument, ...);
#define clone __clone
#endif

namespace klock {
namespace {

constexpr std::size_t k_stack = 64UL * 1024;  // the child's stack until its exec; little of it is touched

using Pointers = std::vector<char*>;

bool same_variable(std::string_view a, std::string_view b) {
  const auto name = a.substr(0, a.find('=') + 1);
  return !name.empty() && b.substr(0, name.size()) == name;
}

// Our environment plus the variables in `shared`, which replace any of the same name.
Pointers merge_environment(GuardState& shared) {
  Pointers merged = shared.environment.texts();
  const auto added = merged.size();
  for (char** variable = environ; variable != nullptr && *variable != nullptr; ++variable) {
    bool replaced = false;
    for (std::size_t i = 0; i < added && !replaced; ++i) replaced = same_variable(merged[i], *variable);
    if (!replaced) merged.push_back(*variable);
  }
  merged.push_back(nullptr);
  return merged;
}

// The cast is safe, because execve(2) does not write to its arguments.
char* pointer_to(const std::string& text) {
  return const_cast<char*>(text.c_str());
}

struct Image {
  const char* program;
  char* const* argv;
  char* const* environment;
  int output_fd;
  bool reads_nothing;
};

struct ChildArguments {
  const Image& image;
  const CommandOptions& options;
  const pid_t guard;
  const pid_t group;
  GuardState& shared;
  const DeadMansSwitch& last_resort;
  const int klock_status;  // klock's /proc/PID/status, open only if the command shares klock's group
};

// Returns the signals that are pending for the process whose /proc status file is open as `status`, as a mask
// in which HUP is bit 0. All bits are set if the file cannot be read.
std::uint64_t pending_signals(int status) {
  constexpr std::string_view k_field = "\nShdPnd:\t";
  std::array<char, 4096> buffer;
  const ssize_t size = read(status, buffer.data(), buffer.size());
  const std::string_view text(buffer.data(), size > 0 ? static_cast<std::size_t>(size) : 0);
  std::uint64_t pending = UINT64_MAX;
  if (const auto at = text.find(k_field); at != text.npos)
    std::from_chars(text.data() + at + k_field.size(), text.data() + text.size(), pending, 16);
  return pending;
}

// Puts the child into its process group, and ties its life to the guard's. Only makes system calls.
bool enter_group(const ChildArguments& setup) {
  setup.shared.command.store(getpid());
  if (setpgid(0, setup.group) != 0) return false;
  if (setup.group != 0) setup.shared.missed.store(pending_signals(setup.klock_status));
  // The guard could be killed between our exec and its own next step.
  if (setup.group == 0) setup.last_resort.arm(-getpid());
  setup.shared.in_group.store(true);
  // If the klock process and the guard are both killed, at least the command itself dies with them.
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != setup.guard) _exit(127);  // the guard died before the prctl() above
  return true;
}

// Runs in the child, which shares its parent's memory until the exec, and so may only make system calls.
int child_main(void* argument) {
  const ChildArguments& setup = *static_cast<const ChildArguments*>(argument);
  if (enter_group(setup)) {
    if (setup.options.ignore_chld) signal(SIGCHLD, SIG_IGN);
    sigprocmask(SIG_SETMASK, &setup.options.original_mask, nullptr);
    if ((!setup.image.reads_nothing || point_stdin_to_nothing()) && redirect_output(setup.image.output_fd)) {
      if (setup.options.file_limit) setrlimit(RLIMIT_NOFILE, &*setup.options.file_limit);
      if (setup.options.file_mask) umask(*setup.options.file_mask);
      execve(setup.image.program, setup.image.argv, setup.image.environment);
    }
  }
  setup.shared.exec_error.store(errno);
  _exit(127);
}

int run_image(const Image& image, const CommandOptions& options, pid_t group, GuardState& shared,
              const DeadMansSwitch& last_resort) {
  Fd status;
  if (group != 0)
    status.reset(open(("/proc/" + std::to_string(getppid()) + "/status").c_str(), O_RDONLY | O_CLOEXEC));
  ChildArguments setup{image, options, getpid(), group, shared, last_resort, status.get()};
  shared.exec_error.store(0);
  // This clone(2) works like vfork(2). vfork() itself is avoided because the thread sanitizer replaces it
  // with a plain fork, after which we would go on before the child's exec.
  alignas(16) static std::array<char, k_stack> stack;
  const pid_t child =
      clone(child_main, stack.data() + stack.size(), CLONE_VM | CLONE_VFORK | SIGCHLD, &setup);
  if (child < 0) return errno;
  shared.command.store(child);  // under qemu-user we get here before the child has stored its pid
  const int error = shared.exec_error.load();
  if (error == 0) return 0;
  shared.command.store(0);
  while (waitpid(child, nullptr, 0) < 0 && errno == EINTR) {
  }
  return error;
}

}  // namespace

int spawn_command(const Program& program, const CommandOptions& options, pid_t group, GuardState& shared,
                  const DeadMansSwitch& last_resort) {
  const Pointers environment = merge_environment(shared);
  Pointers argv;
  argv.reserve(program.argv.size() + 2);
  for (const std::string& word : program.argv) argv.push_back(pointer_to(word));
  argv.push_back(nullptr);
  const int error = run_image(
      {program.path.c_str(), argv.data(), environment.data(), program.output_fd, program.reads_nothing},
      options, group, shared, last_resort);
  if (error != ENOEXEC) return error;
  std::string shell = "/bin/sh";
  argv[0] = pointer_to(program.path);
  argv.insert(argv.begin(), shell.data());
  return run_image({shell.c_str(), argv.data(), environment.data(), program.output_fd, program.reads_nothing},
                   options, group, shared, last_resort);
}

}  // namespace klock
