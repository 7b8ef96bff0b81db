// SPDX-License-Identifier: MIT
#include "store/redis/lookup.hpp"

#include "util/descriptors.hpp"
#include "util/fd.hpp"

#include <fcntl.h>
#include <netdb.h>
#include <nss.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string_view>
#include <utility>

namespace klock::redis {
namespace {

constexpr std::size_t k_longest_answer = 64UL * 1024;
constexpr int k_no_such_host = 2;  // getent's status

// Both start a process that writes the addresses of `host` to `out`, and return 0 or an errno value.
using Resolver = int (*)(const std::string& host, Fd out, pid_t& pid);

// No "--" before the host: Alpine's getent would look that up.
int start_getent(const std::string& host, Fd out, pid_t& pid) {
  std::array<std::string, 3> words{"getent", "ahosts", host};
  std::array<char*, 4> argv{words[0].data(), words[1].data(), words[2].data(), nullptr};
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, out.get(), STDOUT_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
  const int error = posix_spawnp(&pid, "getent", &actions, nullptr, argv.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  return error;
}

int start_own_resolver(const std::string& host, Fd out, pid_t& pid) {
  pid = fork();
  if (pid != 0) return pid < 0 ? errno : 0;
  // A copy of a lock or of a connection must not outlive klock.
  out = off_standard(std::move(out));
  close_all_but({out.get()});
  release_standard(out.get());
  // These two are part of the C library. Other modules would have to be loaded, and may be for another one.
  __nss_configure_lookup("hosts", "files dns");
  setenv("RESOLV_MULTI", "on", 0);  // all lines of a name in /etc/hosts, also without an /etc/host.conf
  addrinfo wanted{};
  wanted.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (getaddrinfo(host.c_str(), nullptr, &wanted, &found) != 0) _exit(k_no_such_host);
  for (; found != nullptr; found = found->ai_next) {
    std::array<char, NI_MAXHOST> address{};
    getnameinfo(found->ai_addr, found->ai_addrlen, address.data(), address.size(), nullptr, 0,
                NI_NUMERICHOST);
    dprintf(out.get(), "%s STREAM\n", address.data());
  }
  _exit(0);
}

// A running resolver. The destructor kills it if it has not ended.
class Inquiry {
 public:
  ~Inquiry() { end(); }

  int start(Resolver resolver, const std::string& host) {
    std::array<int, 2> ends{};
    if (pipe2(ends.data(), O_CLOEXEC) != 0) return errno;
    answer_.reset(ends[0]);
    return resolver(host, Fd(ends[1]), pid_);
  }

  // Its whole output. If reading ends early, `ready` says why.
  std::string read_all(Instant deadline, Interrupt interrupt, Ready& ready) {
    std::string text;
    std::array<char, 4096> block;
    while (text.size() < k_longest_answer) {
      ready = wait_ready(answer_.get(), POLLIN, deadline, interrupt);
      if (ready != Ready::descriptor) break;
      const ssize_t got = read(answer_.get(), block.data(), block.size());
      if (got < 0 && errno == EINTR) continue;
      if (got <= 0) break;
      text.append(block.data(), static_cast<std::size_t>(got));
    }
    return text;
  }

  // Whether it has said that there is no such host. A getent may also fail because it does not know `ahosts`.
  bool denies_host() {
    const int status = end();
    return WIFEXITED(status) && WEXITSTATUS(status) == k_no_such_host;
  }

 private:
  // Returns its wait status; 0: not known.
  int end() {
    const pid_t pid = std::exchange(pid_, 0);
    int status = 0;
    // Whoever takes over from a dead guard may have reaped it (supervise/job.cpp): then its number is not
    // ours.
    if (pid <= 0 || waitpid(pid, &status, WNOHANG) != 0) return status;
    kill(pid, SIGKILL);
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return status;
  }

  pid_t pid_ = 0;
  Fd answer_;
};

// Lines such as "10.0.0.1  STREAM redis.example".
std::vector<std::string> parse(std::string_view text) {
  std::vector<std::string> addresses;
  for (; !text.empty(); text.remove_prefix(std::min(text.find('\n'), text.size() - 1) + 1)) {
    const std::string_view line = text.substr(0, text.find('\n'));
    if (line.find("STREAM") != std::string_view::npos) addresses.emplace_back(line.substr(0, line.find(' ')));
  }
  return addresses;
}

}  // namespace

Io<std::vector<std::string>> look_up(const std::string& host, Instant deadline, Interrupt interrupt) {
  const auto no_host = [&] {
    return fault(Cause::no_contact, ErrorKind::unreachable, "there is no host " + host,
                 "check the host's name, and that the name server works");
  };
  if (host.starts_with('-')) return no_host();  // getent might take it for an option
  int error = 0;
  for (const Resolver resolver : {start_getent, start_own_resolver}) {
    Inquiry inquiry;
    error = inquiry.start(resolver, host);
    if (error != 0) continue;
    Ready ready = Ready::descriptor;
    std::vector<std::string> addresses = parse(inquiry.read_all(deadline, interrupt, ready));
    if (ready == Ready::interrupted) return interrupted_fault();
    if (ready == Ready::timeout)
      return fault(Cause::timeout, ErrorKind::unreachable, "looking up " + host + " took too long",
                   "check the resolver, give an address, or raise --store-timeout");
    if (!addresses.empty()) return addresses;
    if (inquiry.denies_host()) break;
  }
  if (error == 0) return no_host();
  return fault(Cause::final, ErrorKind::system,
               "cannot start a process to look up " + host + ": " + std::strerror(error),
               "give an address instead");
}

}  // namespace klock::redis
