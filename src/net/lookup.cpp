// SPDX-License-Identifier: MIT
#include "net/lookup.hpp"

#include "util/fd.hpp"
#include "util/files/descriptors.hpp"
#include "util/small_file.hpp"
#include "util/threads/mutex.hpp"

#include <fcntl.h>
#include <netdb.h>
#include <nss.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

namespace klock {
namespace {

constexpr std::size_t k_longest_answer = 64UL * 1024;
// A lookup that takes this long counts as slow: it leaves too little of the 300 ms that a caller gives each
// server when it tries several in turn.
constexpr Duration k_slow_lookup = std::chrono::milliseconds(100);
constexpr Duration k_lookup_time = std::chrono::milliseconds(10);
constexpr Duration k_fresh_addresses = std::chrono::seconds(10);
constexpr int k_no_such_host = 2;  // the exit status of getent, and of our own resolver, for an unknown host

// A resolver starts a process that writes the addresses of `host` to `out`. It returns 0 or an errno value.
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
  // Close the inherited descriptors: this child must not keep a lock or a connection open after klock has
  // ended.
  out = above_stdio(std::move(out));
  close_all_but({out.get()});
  detach_stdio(out.get());
  // Use only "files" and "dns", which are built into the C library. Other name service modules would have to
  // be loaded, and may have been built for a different C library.
  __nss_configure_lookup("hosts", "files dns");
  setenv("RESOLV_MULTI", "on", 0);  // return every /etc/hosts entry, even without an /etc/host.conf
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
class ResolverProcess {
 public:
  ~ResolverProcess() { end(); }

  int start(Resolver resolver, const std::string& host) {
    std::array<int, 2> ends{};
    if (pipe2(ends.data(), O_CLOEXEC) != 0) return errno;
    answer_.reset(ends[0]);
    return resolver(host, Fd(ends[1]), pid_);
  }

  // Reads the resolver's output, and returns Ready::descriptor at its end. After a timeout or an interrupt,
  // the next call continues the reading.
  Ready read_all(Instant deadline, Interrupt interrupt) {
    std::array<char, 4096> block;
    while (text_.size() < k_longest_answer) {
      const Ready ready = wait_ready(answer_.get(), POLLIN, deadline, interrupt);
      if (ready != Ready::descriptor) return ready;
      const ssize_t got = read(answer_.get(), block.data(), block.size());
      if (got < 0 && errno == EINTR) continue;
      if (got <= 0) break;
      text_.append(block.data(), static_cast<std::size_t>(got));
    }
    return Ready::descriptor;
  }
  const std::string& text() const { return text_; }

  // Ends the resolver, and returns whether it has said that there is no such host. Other failures do not
  // count: a getent may simply not know `ahosts`.
  bool denies_host() {
    const int status = end();
    return WIFEXITED(status) && WEXITSTATUS(status) == k_no_such_host;
  }

 private:
  // Kills the resolver if it still runs, and returns its wait status, or 0 if that is not known.
  int end() {
    const pid_t pid = std::exchange(pid_, 0);
    int status = 0;
    // After the guard's death the klock process reaps all its children (supervise/guarded_command.cpp). If it
    // has reaped the resolver, the pid may belong to another process by now, and must not be killed.
    if (pid <= 0 || waitpid(pid, &status, WNOHANG) != 0) return status;
    kill(pid, SIGKILL);
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return status;
  }

  pid_t pid_ = 0;
  Fd answer_;
  std::string text_;
};

// Extracts the addresses from lines such as "10.0.0.1  STREAM redis.example".
std::vector<std::string> parse(std::string_view text) {
  std::vector<std::string> addresses;
  for (; !text.empty(); text.remove_prefix(std::min(text.find('\n'), text.size() - 1) + 1)) {
    const std::string_view line = text.substr(0, text.find('\n'));
    if (line.find("STREAM") != std::string_view::npos) addresses.emplace_back(line.substr(0, line.find(' ')));
  }
  return addresses;
}

// The lookup of one name. It tries getent first, and our own resolver if getent gives no usable answer.
class Lookup {
 public:
  explicit Lookup(std::string host) : host_(std::move(host)) {}
  const std::string& host() const { return host_; }

  // Behaves like look_up(), but ignores the remembered addresses of slow names. After a timeout, the next
  // call continues the same lookup.
  Io<std::vector<std::string>> await(Instant deadline, Interrupt interrupt) {
    constexpr std::array<Resolver, 2> k_resolvers{start_getent, start_own_resolver};
    if (host_.starts_with('-')) return no_host();  // getent might take it for an option
    int error = 0;
    for (; tried_ < k_resolvers.size(); ++tried_, process_.reset()) {
      error = process_ ? 0 : process_.emplace().start(k_resolvers.at(tried_), host_);
      if (error != 0) continue;
      const Ready ready = process_->read_all(deadline, interrupt);
      if (ready == Ready::interrupted) return interrupted_fault();
      if (ready == Ready::timeout)
        return fault(Cause::timeout, ErrorKind::unreachable, "looking up " + host_ + " took too long",
                     "check the resolver, use an address, or raise --store-timeout");
      if (auto addresses = parse(process_->text()); !addresses.empty()) return addresses;
      if (process_->denies_host()) break;
    }
    if (error == 0) return no_host();
    return fault(Cause::final, ErrorKind::system,
                 "cannot start a process to look up " + host_ + ": " + std::strerror(error),
                 "use an address instead");
  }

 private:
  Unexpected<Fault> no_host() const {
    return fault(Cause::no_contact, ErrorKind::unreachable, "there is no host " + host_,
                 "check the host's name, and that the name server works");
  }

  const std::string host_;
  std::size_t tried_ = 0;
  std::optional<ResolverProcess> process_;
};

// The addresses of the names that were slow to look up, for all threads.
class SlowNames {
 public:
  struct Entry {
    std::vector<std::string> addresses;
    Instant found_at;
  };

  std::optional<Entry> find(const std::string& host) {
    if (!any_) return std::nullopt;
    const Locked locked(mutex_);
    const auto found = entries_.find(host);
    return found == entries_.end() ? std::nullopt : std::optional(found->second);
  }

  // Stores the addresses of `host`. Returns true if they differ from those stored before.
  bool put(const std::string& host, std::vector<std::string> addresses) {
    const Locked locked(mutex_);
    any_ = true;
    Entry& entry = entries_[host];
    const bool is_new = entry.addresses != addresses;
    entry = {std::move(addresses), BootClock::now()};
    return is_new;
  }

 private:
  // Lets find() skip the mutex while nothing is stored: a Redlock's threads must not hold the mutex while
  // another thread forks.
  std::atomic<bool> any_{false};
  Mutex mutex_;
  std::map<std::string, Entry> entries_ KLOCK_GUARDED_BY(mutex_);
};

SlowNames& slow_names() {
  static auto* const names = new SlowNames;  // never destroyed: a thread may outlive main()
  return *names;
}

// The result of each name's last lookup, for all threads. Nobody waits for the mutex, because a fork may have
// copied it while it was locked.
class LastAddresses {
 public:
  void put(const std::string& host, const std::vector<std::string>& addresses) {
    if (const std::unique_lock lock(mutex_, std::try_to_lock); lock) entries_[host] = {addresses};
  }

  // Only every second call after a put() returns the addresses. The lookups between those calls get all their
  // time, so that a slow resolver can still tell of a change.
  std::vector<std::string> offer(const std::string& host) {
    const std::unique_lock lock(mutex_, std::try_to_lock);
    if (!lock) return {};
    Entry& entry = entries_[host];
    entry.was_offered = !entry.was_offered;
    return entry.was_offered ? entry.addresses : std::vector<std::string>();
  }

 private:
  struct Entry {
    std::vector<std::string> addresses;
    bool was_offered = false;
  };

  std::mutex mutex_;
  std::map<std::string, Entry> entries_;
};

}  // namespace

Io<std::vector<std::string>> look_up(const std::string& host, Instant deadline, Interrupt interrupt) {
  if (auto known = slow_names().find(host)) return std::move(known->addresses);
  static auto* const last_addresses = new LastAddresses;  // never destroyed, like slow_names()
  std::vector<std::string> last = last_addresses->offer(host);
  const Instant now = BootClock::now();
  auto found = Lookup(host).await(last.empty() ? deadline : now + (deadline - now) / 2, interrupt);
  if (found) last_addresses->put(host, *found);
  if (!found && found.error().cause == Cause::timeout && !last.empty()) return last;
  return found;
}

bool look_up_slow_names(const std::vector<std::string>& hosts, Instant deadline, Interrupt interrupt) {
  const Instant start = BootClock::now();
  std::list<Lookup> pending;
  for (const std::string& host : std::set(hosts.begin(), hosts.end()))
    if (const auto known = slow_names().find(host); !known || start - known->found_at > k_fresh_addresses)
      pending.emplace_back(host);
  bool has_new_addresses = false;
  while (!pending.empty() && BootClock::now() < deadline) {
    Lookup& lookup = pending.front();
    auto found = lookup.await(std::min(deadline, BootClock::now() + k_lookup_time), interrupt);
    if (!found && found.error().cause == Cause::interrupted) break;
    if (!found && found.error().cause == Cause::timeout) {
      pending.splice(pending.end(), pending, pending.begin());
      continue;
    }
    const Instant now = BootClock::now();
    if (found) {
      if (now - start >= k_slow_lookup || slow_names().find(lookup.host()))
        has_new_addresses |= slow_names().put(lookup.host(), *std::move(found));
      // A name that hangs must not use up the time for connecting to the others.
      deadline = std::min(deadline, now + std::min(now - start + k_slow_lookup, (deadline - now) / 2));
    }
    pending.pop_front();
  }
  return has_new_addresses;
}

}  // namespace klock
