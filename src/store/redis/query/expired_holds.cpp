// SPDX-License-Identifier: MIT
#include "store/redis/query/expired_holds.hpp"

#include "store/redis/query/event_log.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace klock::redis {
namespace {

constexpr std::size_t k_locks_at_once = 1000;

// Removes from `holds` those that are still held, and those whose lock cannot be read. A hold can seem
// overdue and still be held, because a renewal need not reach the statistics, as on a Cluster.
void drop_held(std::vector<Event>& holds, LockReader& reader, Instant deadline, Interrupt interrupt) {
  std::set<std::string> keys;
  for (const Event& hold : holds) keys.insert(hold.lock.key);
  std::map<std::string, std::set<std::string>> ids;  // the holders' ids, for each readable lock
  while (!keys.empty()) {
    std::vector<LockName> locks;
    while (!keys.empty() && locks.size() < k_locks_at_once)
      locks.push_back({"", keys.extract(keys.begin()).value()});
    const auto states = reader.read(locks, deadline, interrupt);
    if (!states) break;
    for (const auto& state : *states) {
      if (!state) continue;
      std::set<std::string>& holders = ids[state->lock.key];
      for (const Holder& holder : state->holders) holders.insert(holder.id);
    }
  }
  std::erase_if(holds, [&](const Event& hold) {
    const auto holders = ids.find(hold.lock.key);
    return holders == ids.end() || holders->second.contains(hold.id);
  });
}

}  // namespace

std::vector<Event> confirm_expired(std::vector<Event> overdue, LockReader& reader, Client& client,
                                   const std::string& prefix, Instant deadline, Interrupt interrupt) {
  client.give_back_connection();
  // Read the locks before the log, so that a hold that ends in between is found in the log.
  drop_held(overdue, reader, deadline, interrupt);
  if (overdue.empty()) return {};
  std::int64_t since_ms = overdue.front().wall_ms();
  for (const Event& hold : overdue)
    since_ms = std::min(since_ms, hold.wall_ms() - hold.held.value_or(Milliseconds()).count());
  const auto page = read_events(client, prefix, {since_ms}, deadline, interrupt);
  if (!page) return {};
  std::map<std::string, const Event*> last;
  for (const Event& event : page->events)
    if (event.kind != EventKind::stop_requested) last[hold_key(event)] = &event;
  std::vector<Event> expired;
  for (Event& hold : overdue) {
    if (const auto told = last.find(hold_key(hold)); told != last.end()) {
      if (told->second->kind == EventKind::released) continue;
      hold.result_only = ends_hold(told->second->kind);
      hold.who = told->second->who;  // the open hold may lack the message and command; the log has them
    }
    expired.push_back(std::move(hold));
  }
  return expired;
}

}  // namespace klock::redis
