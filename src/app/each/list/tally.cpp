// SPDX-License-Identifier: MIT
#include "app/each/list/tally.hpp"

#include <algorithm>
#include <numeric>
#include <optional>

namespace klock {

Items items_of_request(ItemIndex first, std::size_t size) {
  Items items(std::min(size - first, k_items_per_request));
  std::iota(items.begin(), items.end(), first);
  return items;
}

std::vector<Items> items_of_requests(ItemIndex first, std::size_t size) {
  constexpr std::size_t k_requests_at_once = 4;
  std::vector<Items> parts{items_of_request(first, size)};
  while (parts.size() < k_requests_at_once && (first += k_items_per_request) < size)
    parts.push_back(items_of_request(first, size));
  return parts;
}

Tally::Tally(std::size_t items) : states_(items, ItemState::left) {
  counts_.at(static_cast<std::size_t>(ItemState::left)) = items;
}

// The mark of any other item is our own.
bool Tally::lacks_mark(ItemIndex item) const {
  return states_[item] == ItemState::left || states_[item] == ItemState::failed;
}

void Tally::set(ItemIndex item, ItemState state) {
  if (state == ItemState::running) last_start_ = item;
  --counts_.at(static_cast<std::size_t>(states_[item]));
  ++counts_.at(static_cast<std::size_t>(state));
  states_[item] = state;
}

// Half of the first request is for the items that were still running when the front passed them.
void Tally::begin_recount(Instant limit) {
  limit_ = limit;
  ItemIndex item = front_;
  for (std::size_t behind = 0; item > 0 && behind < k_items_per_request / 2;)
    if (lacks_mark(--item)) ++behind;
  begin(Part::front, item);
}

void Tally::begin_full_recount() {
  begin(Part::all, 0);
}

void Tally::begin(Part part, ItemIndex item) {
  part_ = part;
  has_found_front_ = false;
  was_asked_.assign(states_.size(), false);
  ask_from(item);
}

// The search goes on from the end of the list to its start.
void Tally::ask_from(ItemIndex item) {
  asked_.clear();
  for (std::size_t seen = 0; seen < states_.size() && asked_.size() < k_items_per_request; ++seen, ++item) {
    if (item == states_.size()) item = 0;
    if (!lacks_mark(item) || was_asked_[item]) continue;
    was_asked_[item] = true;
    asked_.push_back(item);
  }
}

void Tally::on_recount(const std::vector<bool>& marked, Instant now) {
  if (asked_.empty()) return;
  std::optional<std::size_t> found;
  for (std::size_t i = 0; i < asked_.size(); ++i)
    if (marked[i] && lacks_mark(asked_[i])) {
      set(asked_[i], ItemState::done);
      found = asked_[i];
    }
  if (found && (part_ == Part::front || !has_found_front_)) front_ = *found + 1;
  has_found_front_ |= found && part_ == Part::front;
  const std::size_t next = asked_.back() + 1;
  if (part_ == Part::turn) turn_ = next;
  if (part_ == Part::all || (found && now < limit_)) return ask_from(next);
  if (part_ == Part::turn) return end_recount();
  // Our own items may have led past many items that all fail, and so leave no marks to follow.
  if (!has_found_front_) front_ = std::max(front_, last_start_);
  part_ = Part::turn;
  ask_from(turn_);
}

}  // namespace klock
