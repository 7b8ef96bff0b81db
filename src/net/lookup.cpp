// SPDX-License-Identifier: MIT
#include "net/lookup.hpp"

#include "util/files/piped_child.hpp"
#include "util/small_file.hpp"
#include "util/threads/mutex.hpp"

#include <netdb.h>
#include <nss.h>
#include <sys/wait.h>

#include <algorithm>
#include <array>
#include <atomic>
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

// A lookup that takes this long counts as slow: it leaves too little of the 300 ms that a caller gives each
// server when it tries several in turn.
constexpr Duration k_slow_lookup = std::chrono::milliseconds(100);
constexpr Duration k_lookup_time = std::chrono::milliseconds(10);
constexpr Duration k_fresh_addresses = std::chrono::seconds(10);
constexpr int k_no_such_host = 2;  // the exit status of getent, and of our own resolver, for an unknown host

// A resolver starts a process that writes the addresses of `host`.
using Resolver = Expected<PipedChild, int> (*)(const std::string& host);

// No "--" before the host: Alpine's getent would look that up.
Expected<PipedChild, int> start_getent(const std::string& host) {
  return PipedChild::spawn({"getent", "ahosts", host});
}

// Returns an exit status.
int write_addresses(const std::string& host, int out) {
  // Use only "files" and "dns", which are built into the C library. Other name service modules would have to
  // be loaded, and may have been built for a different C library.
  __nss_configure_lookup("hosts", "files dns");
  setenv("RESOLV_MULTI", "on", 0);  // return every /etc/hosts entry, even without an /etc/host.conf
  addrinfo wanted{};
  wanted.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (getaddrinfo(host.c_str(), nullptr, &wanted, &found) != 0) return k_no_such_host;
  for (; found != nullptr; found = found->ai_next) {
    std::array<char, NI_MAXHOST> address{};
    getnameinfo(found->ai_addr, found->ai_addrlen, address.data(), address.size(), nullptr, 0,
                NI_NUMERICHOST);
    dprintf(out, "%s STREAM\n", address.data());
  }
  return 0;
}

Expected<PipedChild, int> start_own_resolver(const std::string& host) {
  return PipedChild::fork([&](int out) { return write_addresses(host, out); });
}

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
  ~Lookup() { end_resolver(); }
  const std::string& host() const { return host_; }

  // Behaves like look_up(), but ignores the remembered addresses of slow names. After a timeout, the next
  // call continues the same lookup.
  Io<std::vector<std::string>> await(Instant deadline, Interrupt interrupt) {
    constexpr std::array<Resolver, 2> k_resolvers{start_getent, start_own_resolver};
    if (host_.starts_with('-')) return no_host();  // getent might take it for an option
    int error = 0;
    for (; tried_ < k_resolvers.size(); ++tried_) {
      error = resolver_ ? 0 : start_resolver(k_resolvers.at(tried_));
      if (error != 0) continue;
      const Ready ready = resolver_->read_all(answer_, deadline, interrupt);
      if (ready == Ready::interrupted) return interrupted_fault();
      if (ready == Ready::timeout)
        return fault(Cause::timeout, ErrorKind::unreachable, "looking up " + host_ + " took too long",
                     "check the resolver, use an address, or raise --store-timeout");
      if (auto addresses = parse(answer_); !addresses.empty()) return addresses;
      // Other failures do not count: a getent may simply not know `ahosts`.
      if (const int status = end_resolver(); WIFEXITED(status) && WEXITSTATUS(status) == k_no_such_host)
        break;
    }
    if (error == 0) return no_host();
    return fault(Cause::final, ErrorKind::system,
                 "cannot start a process to look up " + host_ + ": " + std::strerror(error),
                 "use an address instead");
  }

 private:
  // Returns 0 or an errno value.
  int start_resolver(Resolver start) {
    auto started = start(host_);
    if (!started) return started.error();
    resolver_ = *std::move(started);
    answer_.clear();
    return 0;
  }

  // Kills the resolver if it still runs, and returns its wait status.
  int end_resolver() {
    if (!resolver_) return 0;
    resolver_->kill();
    return std::exchange(resolver_, std::nullopt)->wait();
  }

  Unexpected<Fault> no_host() const {
    return fault(Cause::no_contact, ErrorKind::unreachable, "there is no host " + host_,
                 "check the host's name, and that the name server works");
  }

  const std::string host_;
  std::size_t tried_ = 0;
  std::optional<PipedChild> resolver_;
  std::string answer_;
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
