// SPDX-License-Identifier: MIT
#include "flock/keeper_socket.hpp"

#include "proc/procfs.hpp"
#include "util/files/abstract_socket.hpp"
#include "util/interrupt.hpp"
#include "util/small_file.hpp"
#include "util/text/digest.hpp"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>

namespace klock {
namespace {

constexpr Duration k_answer_time = std::chrono::seconds(2);
// The keeper's answers.
constexpr char k_held = 'h';
constexpr char k_unsure = '?';

// An address is "klock-flock/NAME/MODE/FILE/PLACE/ID". NAME and PLACE are digests, and FILE is
// FileLock::file. MODE is "x" for an exclusive lock, and "s" followed by the locker's pid for a shared one.
constexpr std::string_view k_address_prefix = "klock-flock/";

std::string name_part(const std::string& name) {
  return std::string(k_address_prefix) + sha1_hex(name).substr(0, 16);
}

std::string lock_part(const FileLock& lock, const std::string& place) {
  return (lock.shared ? "/s" + std::to_string(lock.locker) : "/x") + "/" + lock.file + "/" +
         (place.empty() ? "" : sha1_hex(place).substr(0, 12) + "/");
}

struct KeeperAnswer {
  char byte = 0;
  ucred keeper{};
};

// Returns the keeper's answer that its file is still locked. Returns nullopt if the keeper has released,
// cannot be reached, or has not answered by `deadline`.
std::optional<KeeperAnswer> ask_keeper(const std::string& address, Instant deadline) {
  const Fd connection = connect_abstract(address, SOCK_STREAM);
  if (!connection || wait_ready(connection.get(), POLLIN, deadline, {}) != Ready::descriptor)
    return std::nullopt;
  char byte = 0;
  const auto keeper = read(connection.get(), &byte, 1) == 1 ? peer_of(connection) : std::nullopt;
  if (!keeper) return std::nullopt;
  return KeeperAnswer{byte, *keeper};
}

bool contains(const std::string& address, const std::string& part) {
  return address.find(part) != std::string::npos;
}

}  // namespace

KeeperSocket::KeeperSocket(const std::string& name, const FileLock& lock, const std::string& place,
                           const std::string& id)
    : socket_(bind_abstract(name_part(name) + lock_part(lock, place) + id, SOCK_STREAM)) {
  if (socket_ && listen(socket_.get(), SOMAXCONN) != 0) socket_.reset();
}

Fd KeeperSocket::take_question() {
  Fd question(accept4(socket_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
  // If a sandbox denies the call, or our limit of open files is too low, the socket would stay readable for
  // ever.
  if (!question && (errno == EPERM || errno == EACCES || errno == ENOSYS || errno == EMFILE)) close();
  return question;
}

void KeeperSocket::answer_held(const Fd& question, bool is_sure) {
  send(question.get(), is_sure ? &k_held : &k_unsure, 1, MSG_NOSIGNAL);
}

// Reads /proc/self/net and not /proc/net, which is missing under systemd's ProcSubset=pid.
Keepers::Keepers(const std::string& name) {
  const std::string listing = read_small_file("/proc/self/net/unix", std::size_t{64} << 20);
  const std::string start = name.empty() ? std::string(k_address_prefix) : name_part(name);
  for (auto at = listing.find(start); at != listing.npos; at = listing.find(start, at + 1))
    addresses_.insert(listing.substr(at, listing.find('\n', at) - at));
}

bool Keepers::settle(bool shared, const std::string& file, Instant limit) const {
  const Instant deadline = std::min(limit, BootClock::now() + k_answer_time);
  bool are_sure = true;
  for (const std::string& address : addresses_)
    if (!shared || contains(address, "/x/"))
      if (const auto answer = ask_keeper(address, deadline))
        are_sure &= answer->byte != k_unsure || !(file.empty() || contains(address, "/" + file + "/"));
  return are_sure;
}

void Keepers::await_probes(Instant limit) const {
  for (const std::string& address : addresses_)
    if (ask_keeper(address, limit)) return;
}

std::optional<pid_t> Keepers::ask_about(const FileLock& lock, const std::string& place) const {
  const Instant deadline = BootClock::now() + k_answer_time;
  const std::string part = lock_part(lock, place);
  std::optional<pid_t> found;
  for (const std::string& address : addresses_) {
    const auto answer = contains(address, part) ? ask_keeper(address, deadline) : std::nullopt;
    if (!answer) continue;
    // Anybody can listen at such an address, so trust only our own user, root, or the process that took the
    // lock.
    const ucred& keeper = answer->keeper;
    if (keeper.uid == geteuid() || keeper.uid == 0 || (keeper.pid != 0 && keeper.pid == lock.locker))
      found = keeper.pid;
  }
  return found;
}

bool Keepers::has_reader_beside(const FileLock& lock) const {
  return std::ranges::any_of(addresses_, [&](const std::string& address) {
    return contains(address, "/" + lock.file + "/") && !contains(address, "/x/");
  });
}

bool Keepers::fails_to_confirm(const std::string& id) const {
  const Instant deadline = BootClock::now() + k_answer_time;
  return std::ranges::any_of(addresses_, [&](const std::string& address) {
    return address.ends_with('/' + id) && !ask_keeper(address, deadline);
  });
}

std::vector<pid_t> Keepers::of_removed_files(const FileLock& lock) const {
  const Instant deadline = BootClock::now() + k_answer_time;
  std::vector<pid_t> keepers;
  for (const std::string& address : addresses_)
    if (!contains(address, "/" + lock.file + "/") && (lock.shared || contains(address, "/x/")))
      if (const auto answer = ask_keeper(address, deadline)) keepers.push_back(answer->keeper.pid);
  return keepers;
}

void await_keeper_of(const FileLock& lock) {
  // Inside a container /proc shows no pid for a locker that has ended. We then cannot tell which keeper of a
  // shared lock is ours, and ask all keepers.
  if (lock.shared && lock.locker == 0)
    Keepers().settle(false);
  else
    Keepers().ask_about(lock);
}

}  // namespace klock
