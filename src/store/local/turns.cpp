// SPDX-License-Identifier: MIT
#include "store/local/turns.hpp"

#include "util/procfs.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

// The turn that an older klock gives each waiter ahead of it. It also needs almost that long to notice the
// free lock.
constexpr std::chrono::seconds k_older_turn{2};

}  // namespace

bool is_known_to_be_stopped(const WaitRecord& wait, const std::string& origin) {
  if (wait.who.origin != origin) return false;
  const std::int64_t pid = wait.process > 0 ? wait.process : wait.who.pid;
  const std::string status = read_small_file("/proc/" + std::to_string(pid) + "/status", 256);
  return status.find("\nState:\tT") != std::string::npos;
}

Instant offer_turns(LockFile& file, const std::vector<Ticket>& waiters, Instant now,
                    const std::string& origin) {
  for (const Ticket ticket : waiters) {
    auto wait = read_wait(file, ticket);
    if (!wait) break;
    if (wait->overtaken) continue;
    if (wait->offered_ns > 0) return std::min(now, Instant(Duration(wait->offered_ns)));
    wait->offered_ns = now.time_since_epoch().count();
    (void)write_wait(file, *wait);
    // Wake it, so that it clears this note if it continues in time and cannot take the lock yet.
    if (is_known_to_be_stopped(*wait, origin)) file.touch();
    break;
  }
  return now;
}

Duration length_of_turns(const LockFile& file, const std::vector<Ticket>& waiters,
                         const std::string& origin) {
  Duration length{};
  int turns = 0;
  for (const Ticket ticket : waiters) {
    const auto wait = read_wait(file, ticket);
    if (wait && wait->overtaken) continue;
    ++turns;
    // The first in the queue is woken by the kernel, whichever klock it is.
    const bool slow = wait && !wait->quick && ticket != waiters.front();
    length = slow && !is_known_to_be_stopped(*wait, origin) ? k_older_turn * turns : length + k_turn;
  }
  return length;
}

std::vector<Ticket> queued_at(const LockFile& file, std::vector<Ticket> waiters, Instant time) {
  std::erase_if(waiters, [&](Ticket ticket) {
    const auto wait = read_wait(file, ticket);
    return !wait || (!wait->overtaken && wait->since_ns > time.time_since_epoch().count());
  });
  return waiters;
}

void mark_overtaken(LockFile& file, const std::vector<Ticket>& waiters) {
  for (const Ticket ticket : waiters) {
    auto wait = read_wait(file, ticket);
    if (!wait || wait->overtaken) continue;
    wait->overtaken = true;
    wait->offered_ns = 0;
    (void)write_wait(file, *wait);
  }
  file.touch();  // wakes them if they are running
}

void show_alive(LockFile& file, Ticket mine) {
  auto wait = read_wait(file, mine);
  if (!wait || (!wait->overtaken && wait->offered_ns == 0)) return;
  wait->overtaken = false;
  wait->offered_ns = 0;
  // An older klock leaves these out when it overtakes us.
  wait->quick = true;
  wait->process = getpid();
  (void)write_wait(file, *wait);
}

}  // namespace klock
