// SPDX-License-Identifier: MIT
#include "flock/keeper_socket.hpp"

#include "util/digest.hpp"
#include "util/interrupt.hpp"
#include "util/procfs.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <cstddef>
#include <set>

namespace klock {
namespace {

constexpr Duration k_answer_time = std::chrono::seconds(2);

// An address is "klock-flock/NAME/MODE/FILE/PLACE/ID". MODE is "x", or "s" and the locker's pid.
constexpr std::string_view k_family = "klock-flock/";

std::string name_part(const std::string& name) {
  return std::string(k_family) + sha1_hex(name).substr(0, 16);
}

std::string lock_part(const FileLock& lock, const std::string& place) {
  return (lock.shared ? "/s" + std::to_string(lock.locker) : "/x") + "/" + lock.file + "/" +
         (place.empty() ? "" : sha1_hex(place).substr(0, 12) + "/");
}

// `call`: bind or connect.
Fd socket_at(const std::string& name, int (*call)(int, const sockaddr*, socklen_t)) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::size_t size =
      offsetof(sockaddr_un, sun_path) + 1 + name.copy(address.sun_path + 1, sizeof address.sun_path - 1);
  Fd made(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (made &&
      call(made.get(), reinterpret_cast<const sockaddr*>(&address), static_cast<socklen_t>(size)) != 0)
    made.reset();
  return made;
}

std::set<std::string> addresses_with(const std::string& part) {
  const std::string listing = read_small_file("/proc/net/unix", std::size_t{64} << 20);
  std::set<std::string> addresses;
  for (auto at = listing.find(k_family); at != listing.npos; at = listing.find(k_family, at + 1)) {
    std::string address = listing.substr(at, listing.find('\n', at) - at);
    if (address.find(part) != address.npos) addresses.insert(std::move(address));
  }
  return addresses;
}

// Returns the keepers that still hold their locks.
std::vector<ucred> ask_keepers(const std::string& part) {
  const Instant deadline = BootClock::now() + k_answer_time;
  std::vector<ucred> holding;
  for (const std::string& address : addresses_with(part)) {
    const Fd line = socket_at(address, connect);
    if (!line || wait_ready(line.get(), POLLIN, deadline, {}) != Ready::descriptor) continue;
    char answer = 0;
    ucred keeper{};
    socklen_t size = sizeof keeper;
    if (read(line.get(), &answer, 1) == 1 &&
        getsockopt(line.get(), SOL_SOCKET, SO_PEERCRED, &keeper, &size) == 0)
      holding.push_back(keeper);
  }
  return holding;
}

}  // namespace

KeeperSocket::KeeperSocket(const std::string& name, const FileLock& lock, const std::string& place,
                           const std::string& id)
    : socket_(socket_at(name_part(name) + lock_part(lock, place) + id, bind)) {
  if (socket_ && listen(socket_.get(), SOMAXCONN) != 0) socket_.reset();
}

Fd KeeperSocket::take_question() const {
  return Fd(accept4(socket_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
}

void KeeperSocket::answer_held(const Fd& question) {
  send(question.get(), "h", 1, MSG_NOSIGNAL);
}

void settle_keepers(const std::string& name, bool shared) {
  ask_keepers(name_part(name) + (shared ? "/x" : "/"));
}

bool ask_keeper_of(const FileLock& lock, const std::string& place) {
  // Anybody can listen at such an address.
  for (const ucred& keeper : ask_keepers(lock_part(lock, place)))
    if (keeper.uid == geteuid() || keeper.uid == 0 || (keeper.pid != 0 && keeper.pid == lock.locker))
      return true;
  return false;
}

}  // namespace klock
