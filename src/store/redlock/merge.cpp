// SPDX-License-Identifier: MIT
#include "store/redlock/merge.hpp"

#include "store/redlock/ballot.hpp"

#include <algorithm>
#include <numeric>

namespace klock::redlock {
namespace {

constexpr char k_between_positions = ',';
constexpr std::size_t k_most_counts = 100'000;  // the most entries that EventMerger remembers

// What the servers report about one hold. `seen` has one entry for each server that has the hold.
struct KeySnapshot {
  std::vector<const Holder*> seen;
  const LockState* state = nullptr;  // the answer of the first server that has the hold
};

// Merges one of the hold's times (Holder::held or Holder::expires_in). Returns the longest time that a
// majority of the servers reach, or the shortest reported time if fewer than a majority report one.
std::optional<Milliseconds> majority_time(const std::vector<const Holder*>& seen, std::size_t servers,
                                          std::optional<Milliseconds> Holder::*time) {
  std::vector<Milliseconds> values;
  for (const Holder* holder : seen)
    if (holder->*time) values.push_back(*(holder->*time));
  if (values.empty()) return std::nullopt;
  const Milliseconds least = *std::min_element(values.begin(), values.end());
  return quorum_value(std::move(values), servers, least);
}

Holder merge_holder(const std::vector<const Holder*>& seen, std::size_t servers) {
  const Holder* first = *std::min_element(seen.begin(), seen.end(), [](const Holder* a, const Holder* b) {
    return a->since_wall_ms < b->since_wall_ms;
  });
  Holder merged = *first;
  merged.servers = seen.size();
  merged.expires_in = majority_time(seen, servers, &Holder::expires_in);
  merged.held = majority_time(seen, servers, &Holder::held);
  for (const Holder* holder : seen) {
    merged.fence = std::max(merged.fence, holder->fence);
    if (holder->stop) merged.stop = holder->stop;
  }
  return merged;
}

std::string event_key(const Event& event) {
  return std::string(event_name(event.kind)) + ' ' + event.id + ' ' + event.lock.key;
}

// Whether `one` is more complete than `other`. Expiries count against a server, because a server that has
// missed a release or some renewals counts an expiry that did not happen.
bool has_counted_more(const GroupStatistics& one, const GroupStatistics& other) {
  const auto sure = [](const GroupStatistics& group) {
    return std::accumulate(group.counts.begin(), group.counts.end(), std::uint64_t{0}) -
           group.count(EventKind::expired);
  };
  if (sure(one) != sure(other)) return sure(one) > sure(other);
  return one.count(EventKind::expired) < other.count(EventKind::expired);
}

}  // namespace

LockState merge_states(const LockName& lock, const std::vector<std::optional<LockState>>& answers) {
  LockState merged;
  merged.lock = lock;
  merged.servers = answers.size();
  std::map<std::string, KeySnapshot> snapshots;  // by the holder's fingerprint
  std::size_t taken = 0;
  std::size_t unpaused = 0;
  for (const auto& answer : answers) {
    if (!answer) continue;
    ++merged.answered;
    if (answer->pause)
      merged.pause = answer->pause;
    else
      ++unpaused;
    if (merged.lock.name.empty()) merged.lock.name = answer->lock.name;
    if (!answer->holders.empty()) ++taken;
    for (const Holder& holder : answer->holders) {
      KeySnapshot& snapshot = snapshots[holder.fingerprint.empty() ? holder.id : holder.fingerprint];
      snapshot.seen.push_back(&holder);
      if (snapshot.state == nullptr) snapshot.state = &*answer;
    }
    if (answer->waiters.size() > merged.waiters.size()) merged.waiters = answer->waiters;
  }
  const std::size_t quorum = quorum_of(merged.servers);
  if (unpaused >= quorum) merged.pause.reset();
  const std::size_t silent = merged.servers - merged.answered;
  const auto may_hold = [&](const KeySnapshot& snapshot) { return snapshot.seen.size() + silent >= quorum; };
  const bool is_held =
      std::any_of(snapshots.begin(), snapshots.end(), [&](const auto& one) { return may_hold(one.second); });
  const bool blocked = !is_held && merged.servers - taken < quorum;
  for (const auto& [id, snapshot] : snapshots) {
    if (!may_hold(snapshot) && !blocked) continue;
    merged.holders.push_back(merge_holder(snapshot.seen, merged.servers));
    if (merged.occupancy == Occupancy::held) continue;
    merged.occupancy = snapshot.state->occupancy;
    merged.mode = snapshot.state->mode;
    merged.slots = snapshot.state->slots;
  }
  std::stable_sort(merged.holders.begin(), merged.holders.end(),
                   [](const Holder& a, const Holder& b) { return a.servers > b.servers; });
  return merged;
}

std::vector<LockState> merge_lists(const std::vector<std::optional<std::vector<LockState>>>& answers) {
  std::map<std::string, std::vector<std::optional<LockState>>> by_key;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i]) continue;
    for (const LockState& state : *answers[i]) {
      auto& states = by_key[state.lock.key];
      states.resize(answers.size());
      states[i] = state;
    }
  }
  std::vector<LockState> merged;
  for (auto& [key, states] : by_key) {
    // A server that answered without naming the lock does not have it.
    for (std::size_t i = 0; i < answers.size(); ++i)
      if (answers[i] && !states[i]) states[i].emplace();
    LockState state = merge_states(LockName{"", key}, states);
    if (state.occupancy != Occupancy::free || !state.waiters.empty()) merged.push_back(std::move(state));
  }
  std::sort(merged.begin(), merged.end(),
            [](const LockState& a, const LockState& b) { return a.lock.name < b.lock.name; });
  return merged;
}

std::vector<Event> EventMerger::merge(const std::vector<std::optional<std::vector<Event>>>& pages) {
  // This bounds the memory. The price is that an event may be shown twice if a server was silent for long.
  if (counts_.size() > k_most_counts) counts_.clear();
  std::map<std::string, std::size_t> at;  // the index in `merged` of each event that this call returns
  std::vector<Event> merged;
  const auto silent = static_cast<std::size_t>(std::count(pages.begin(), pages.end(), std::nullopt));
  for (std::size_t server = 0; server < pages.size(); ++server) {
    if (!pages[server]) continue;
    for (const Event& event : *pages[server]) {
      const std::string key = event_key(event);
      Count& count = counts_[key];
      const std::size_t number = ++count.seen[server];
      const std::string numbered = key + ' ' + std::to_string(number);
      // Skip an `expired` event if a majority of the servers has answered without logging that expiry: those
      // servers still have the hold, or have seen its release.
      if (event.kind == EventKind::expired &&
          count.seen.size() + silent + quorum_of(pages.size()) <= pages.size())
        continue;
      if (number > count.returned) {
        count.returned = number;
        at[numbered] = merged.size();
        merged.push_back(event);
      } else if (const auto known = at.find(numbered); known != at.end()) {
        Event& returned = merged[known->second];
        returned.wall_us = std::min(returned.wall_us, event.wall_us);
        returned.fence = std::max(returned.fence, event.fence);  // 0 on a server that missed settle.lua
      }
    }
  }
  std::stable_sort(merged.begin(), merged.end(),
                   [](const Event& a, const Event& b) { return a.wall_us < b.wall_us; });
  return merged;
}

std::string join_positions(const std::vector<std::string>& positions) {
  std::string joined;
  for (const std::string& position : positions)
    joined += (&position == &positions.front() ? "" : std::string(1, k_between_positions)) + position;
  return joined;
}

std::vector<std::string> split_positions(const std::string& joined, std::size_t servers) {
  std::vector<std::string> positions(1);
  for (const char c : joined)
    if (c == k_between_positions)
      positions.emplace_back();
    else
      positions.back() += c;
  positions.resize(servers);
  return positions;
}

std::vector<GroupStatistics> merge_statistics(
    const std::vector<std::optional<std::vector<GroupStatistics>>>& answers) {
  std::map<std::string, GroupStatistics> best;
  for (const auto& answer : answers) {
    if (!answer) continue;
    for (const GroupStatistics& group : *answer) {
      GroupStatistics& known = best.try_emplace(group.group, group).first->second;
      const std::int64_t last_success = std::max(known.last_success_wall_ms, group.last_success_wall_ms);
      if (has_counted_more(group, known)) known = group;
      known.last_success_wall_ms = last_success;
    }
  }
  std::vector<GroupStatistics> merged;
  for (const auto& [name, group] : best) merged.push_back(group);
  return merged;
}

}  // namespace klock::redlock
