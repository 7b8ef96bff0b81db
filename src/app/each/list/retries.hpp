// SPDX-License-Identifier: MIT
// The commands of an invocation of `klock each` that have failed, and wait for their next attempt. Each is
// known by its first item. Pure.
#pragma once

#include "app/each/list/item_state.hpp"
#include "util/backoff.hpp"

#include <map>
#include <optional>

namespace klock {

// How long an inspection is good for, while the invocation only waits for a retry or for its delay.
inline constexpr Duration k_idle_inspection_life = std::chrono::milliseconds(500);

// A pause has to take effect within a second. So a command starts again only if an inspection has covered its
// item since the failure, and not long ago.
class Retries {
 public:
  // The wait after `attempts` (at least 1) failures, without its random part.
  static Duration wait_after(std::size_t attempts, Duration first) {
    Backoff waits(first, std::max(first, k_longest_wait));
    while (--attempts > 0) waits.next();
    return waits.pause();
  }

  bool empty() const { return waiting_.empty(); }
  void add(ItemIndex item, Instant due) { waiting_[item] = {due}; }
  void remove(ItemIndex item) { waiting_.erase(item); }

  Items items() const {
    Items all;
    for (const auto& [item, one] : waiting_) all.push_back(item);
    return all;
  }
  // `item` may have been removed since the inspection began.
  void on_inspected(ItemIndex item, bool is_paused, Instant valid_until) {
    const auto found = waiting_.find(item);
    if (found == waiting_.end()) return;
    found->second.is_paused = is_paused;
    found->second.inspect_at = valid_until;
  }
  Instant next_inspection() const {
    Instant first = k_never;
    for (const auto& [item, one] : waiting_) first = std::min(first, one.inspect_at);
    return first;
  }

  // A command that gets no further attempt.
  std::optional<ItemIndex> find_ended(bool is_halted) const {
    for (const auto& [item, one] : waiting_)
      if (is_halted || one.is_paused) return item;
    return std::nullopt;
  }
  // The command that may start, and has been due for longest.
  std::optional<ItemIndex> find_due(Instant now) const {
    std::optional<std::pair<Instant, ItemIndex>> first;
    for (const auto& [item, one] : waiting_)
      if (one.due <= now && now < one.inspect_at && (!first || one.due < first->first))
        first = {one.due, item};
    return first ? std::optional(first->second) : std::nullopt;
  }
  Instant next_due_after(Instant now) const {
    Instant first = k_never;
    for (const auto& [item, one] : waiting_)
      if (one.due > now) first = std::min(first, one.due);
    return first;
  }
  std::size_t count_due(Instant time) const {
    return static_cast<std::size_t>(
        std::ranges::count_if(waiting_, [=](const auto& entry) { return entry.second.due <= time; }));
  }

 private:
  static constexpr Duration k_longest_wait = std::chrono::minutes(5);

  struct Waiting {
    Instant due;
    Instant inspect_at{};
    bool is_paused = false;
  };

  std::map<ItemIndex, Waiting> waiting_;
};

}  // namespace klock
