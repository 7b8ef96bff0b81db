// SPDX-License-Identifier: MIT
#include "store/local/lockfile/waiter_timeout.hpp"

#include "proc/procfs.hpp"
#include "util/files/abstract_socket.hpp"
#include "util/small_file.hpp"

#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

namespace klock {
namespace {

constexpr std::chrono::milliseconds k_slice_behind{1500};
constexpr std::chrono::seconds k_longest_slice{15};
constexpr std::size_t k_far_behind = 16;

Duration time_to_answer(const WaitRecord& wait, std::size_t tickets_ahead, const std::string& origin) {
  if (tickets_ahead <= k_near || is_known_to_be_stopped(wait, origin)) return k_waiter_timeout;
  return far_slice(tickets_ahead) + k_waiter_timeout;
}

std::string overtaking_address(const LockFile& file, Ticket waiter) {
  struct stat info {};
  fstat(file.fd(), &info);
  return "klock-overtaken/" + std::to_string(info.st_dev) + ":" + std::to_string(info.st_ino) + "/" +
         std::to_string(waiter);
}

}  // namespace

Duration far_slice(std::size_t tickets_ahead) {
  const auto far = static_cast<std::int64_t>(tickets_ahead / k_far_behind);
  return std::clamp<Duration>(k_slice_behind * far, k_slice_behind, k_longest_slice);
}

bool is_known_to_be_stopped(const WaitRecord& wait, const std::string& origin) {
  if (wait.who.origin != origin) return false;
  const std::string status = read_small_file(in_proc(static_cast<pid_t>(wait.process), "status"), 256);
  return status.find("\nState:\tT") != std::string::npos;
}

bool may_still_answer(const WaitRecord& wait, const std::string& origin) {
  const Instant due = Instant(Duration(wait.offered_ns)) + k_near_slice;
  return (wait.offered_ns == 0 || BootClock::now() < due) && !is_known_to_be_stopped(wait, origin);
}

Offers offer_lock(LockFile& file, const std::vector<Ticket>& waiters, Instant now,
                  const std::string& origin) {
  Offers offers{.since = now};
  bool first = true;
  for (std::size_t ahead = 0; ahead < waiters.size(); ++ahead) {
    auto wait = read_wait(file, waiters[ahead]);
    if (wait && wait->overtaken) continue;
    const bool is_first = std::exchange(first, false);
    const bool is_new = wait && wait->offered_ns == 0;
    if (is_new) wait->offered_ns = now.time_since_epoch().count();
    if (!wait || (is_new && !write_wait(file, *wait))) {
      offers.all_written = false;
      continue;
    }
    const Instant offered = std::min(now, Instant(Duration(wait->offered_ns)));
    offers.answers_due = std::max(offers.answers_due, offered + time_to_answer(*wait, ahead, origin));
    if (!is_first) continue;
    offers.since = offered;
    const bool stopped = is_known_to_be_stopped(*wait, origin);
    // Leave an inotify event for the stopped waiter. If it is continued in time, the event makes it clear
    // this offer, even if it cannot take the lock yet.
    if (stopped && is_new) file.touch();
    // In an ordinary hand-over the first waiter is about to take the lock, and the others need no offer.
    if (!stopped && now < offers.answers_due) break;
  }
  return offers;
}

Duration total_timeout(const LockFile& file, const std::vector<Ticket>& waiters, Duration enough) {
  Duration length{};
  for (const Ticket ticket : waiters) {
    const auto wait = read_wait(file, ticket);
    if (!wait || !wait->overtaken) length += k_waiter_timeout;
    if (length > enough) break;
  }
  return length;
}

void record_overtaken(LockFile& file, const std::vector<Ticket>& waiters) {
  for (const Ticket ticket : waiters) {
    auto wait = read_wait(file, ticket);
    if (!wait || wait->overtaken) continue;
    wait->overtaken = true;
    wait->offered_ns = 0;
    (void)write_wait(file, *wait);
    if (const Fd listener = connect_abstract(overtaking_address(file, ticket), SOCK_DGRAM))
      send(listener.get(), "!", 1, MSG_NOSIGNAL);
  }
  file.touch();  // wakes the overtaken waiters that are running
}

Fd listen_for_overtaking(const LockFile& file, Ticket waiter) {
  return bind_abstract(overtaking_address(file, waiter), SOCK_DGRAM);
}

void show_alive(LockFile& file, Ticket mine) {
  auto wait = read_wait(file, mine);
  if (!wait || (!wait->overtaken && wait->offered_ns == 0)) return;
  wait->overtaken = false;
  wait->offered_ns = 0;
  (void)write_wait(file, *wait);
}

}  // namespace klock
