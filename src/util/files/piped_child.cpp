// SPDX-License-Identifier: MIT
#include "util/files/piped_child.hpp"

#include "util/files/descriptors.hpp"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>

namespace klock {

constexpr std::size_t k_pipe_capacity = std::size_t{64} << 10;

// `launch` returns 0 or an errno value.
Expected<PipedChild, int> PipedChild::start(const std::function<int(int pipe, pid_t& pid)>& launch) {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return Unexpected(errno);
  Fd ours(ends[0]);
  const Fd theirs = above_stdio(Fd(ends[1]));
  pid_t pid = 0;
  if (const int error = theirs ? launch(theirs.get(), pid) : errno; error != 0) return Unexpected(error);
  return PipedChild(pid, std::move(ours));
}

Expected<PipedChild, int> PipedChild::fork(const std::function<int(int pipe)>& work) {
  return start([&](int pipe, pid_t& pid) {
    // Under a sanitizer, the child would wait for ever if another thread had the allocator's lock.
    const std::vector<int> kept{pipe};
    pid = ::fork();
    if (pid != 0) return pid < 0 ? errno : 0;
    close_all_but(kept);
    detach_stdio(pipe);
    _exit(work(pipe));
  });
}

Expected<PipedChild, int> PipedChild::spawn(std::vector<std::string> words) {
  std::vector<char*> argv(words.size() + 1);
  for (std::size_t i = 0; i < words.size(); ++i) argv[i] = words[i].data();
  return start([&](int pipe, pid_t& pid) {
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, pipe, STDOUT_FILENO);
    posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
    const int error = posix_spawnp(&pid, argv.front(), &actions, nullptr, argv.data(), environ);
    posix_spawn_file_actions_destroy(&actions);
    return error;
  });
}

Ready PipedChild::read_all(std::string& text, Instant deadline, Interrupt interrupt) {
  while (pipe_ && text.size() < k_pipe_capacity) {
    const Ready ready = wait_ready(pipe_.get(), POLLIN, deadline, interrupt);
    if (ready != Ready::descriptor) return ready;
    text += read_some();
  }
  return Ready::descriptor;
}

std::string PipedChild::read_some() {
  std::array<char, k_pipe_capacity> block;
  const ssize_t got = TEMP_FAILURE_RETRY(read(pipe_.get(), block.data(), block.size()));
  if (got > 0) return {block.data(), static_cast<std::size_t>(got)};
  pipe_.reset();
  return {};
}

// After the guard's death the klock process reaps all its children (supervise/guarded_command.cpp). The pid
// may then belong to another process, so an error counts as reaped too.
void PipedChild::reap(int options) {
  if (pid_ != 0 && TEMP_FAILURE_RETRY(waitpid(pid_, &status_, options)) != 0) pid_ = 0;
}

void PipedChild::kill() {
  reap(WNOHANG);
  if (pid_ != 0) ::kill(pid_, SIGKILL);
  pipe_.reset();
}

int PipedChild::wait() {
  reap(0);
  return status_;
}

}  // namespace klock
