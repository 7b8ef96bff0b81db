// SPDX-License-Identifier: MIT
#include "app/each/list/tally.hpp"

#include <algorithm>
#include <optional>

namespace klock {

Tally::Tally(std::span<const std::string_view> items) : items_(items), states_(items.size(), State::left) {
  counts_.at(static_cast<std::size_t>(State::left)) = items.size();
}

// The mark of a running item is our own.
bool Tally::lacks_mark(std::size_t position) const {
  return states_[position] == State::left || states_[position] == State::failed;
}

void Tally::set(std::string_view item, State state) {
  const std::size_t position = position_in(items_, item);
  if (state == State::running) last_start_ = position;
  set_at(position, state);
}

void Tally::set_at(std::size_t position, State state) {
  --counts_.at(static_cast<std::size_t>(states_[position]));
  ++counts_.at(static_cast<std::size_t>(state));
  states_[position] = state;
}

// Half of the first request is for the items that were still running when the front passed them.
void Tally::begin_recount(Instant limit) {
  limit_ = limit;
  std::size_t position = front_;
  for (std::size_t behind = 0; position > 0 && behind < k_items_per_request / 2;)
    if (lacks_mark(--position)) ++behind;
  begin(Part::front, position);
}

void Tally::begin_full_recount() {
  begin(Part::all, 0);
}

void Tally::begin(Part part, std::size_t position) {
  part_ = part;
  has_found_front_ = false;
  was_asked_.assign(items_.size(), false);
  ask_from(position);
}

// The search goes on from the end of the list to its start.
void Tally::ask_from(std::size_t position) {
  asked_.clear();
  for (std::size_t seen = 0; seen < items_.size() && asked_.size() < k_items_per_request;
       ++seen, ++position) {
    if (position == items_.size()) position = 0;
    if (!lacks_mark(position) || was_asked_[position]) continue;
    was_asked_[position] = true;
    asked_.push_back(position);
  }
}

Items Tally::items_to_recount() const {
  Items items;
  for (const std::size_t position : asked_) items.push_back(items_[position]);
  return items;
}

void Tally::on_recount(const std::vector<bool>& marked, Instant now) {
  if (asked_.empty()) return;
  std::optional<std::size_t> found;
  for (std::size_t i = 0; i < asked_.size(); ++i)
    if (marked[i] && lacks_mark(asked_[i])) {
      set_at(asked_[i], State::done);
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
