// SPDX-License-Identifier: MIT
// What an invocation of `klock each` knows of each item, and whose marks it reads next to learn of the other
// invocations' work. A Tally reads no clock and no store, and has no say in which items start.
#pragma once

#include "app/each/list/item_state.hpp"
#include "util/clock.hpp"

#include <array>

namespace klock {

// How many items one request to the store is about at most.
inline constexpr std::size_t k_items_per_request = 1000;
// The items of one request from `first` on, in a list of `size` items.
Items items_of_request(ItemIndex first, std::size_t size);
// Likewise for the next few requests, each of which gets a thread: while one waits for the store, the others
// make names and look at files. There is always at least one.
std::vector<Items> items_of_requests(ItemIndex first, std::size_t size);

// A *recount* reads the marks of items that are left or have failed, in two parts. The first part begins a
// little before the *front*, the place where marks have last appeared, because invocations with the same list
// work there. The second part takes its turn through the whole list, for invocations with other orders. Each
// part goes on for as long as its requests find marks.
class Tally {
 public:
  explicit Tally(std::size_t items);  // all begin as left

  ItemState state_of(ItemIndex item) const { return states_[item]; }
  void set(ItemIndex item, ItemState state);
  std::size_t count(ItemState state) const { return counts_.at(static_cast<std::size_t>(state)); }

  // From `limit` on, neither part goes on after a find. Otherwise invocations with shuffled lists, whose
  // marks appear everywhere, would do nothing but read.
  void begin_recount(Instant limit);
  void begin_full_recount();  // reads every item that is left or has failed
  void end_recount() { asked_.clear(); }
  bool is_recounting() const { return !asked_.empty(); }
  const Items& items_to_recount() const { return asked_; }
  // `marked` has one element for each of items_to_recount().
  void on_recount(const std::vector<bool>& marked, Instant now);

 private:
  enum class Part { front, turn, all };

  bool lacks_mark(ItemIndex item) const;
  void begin(Part part, ItemIndex item);
  void ask_from(ItemIndex item);

  std::vector<ItemState> states_;
  std::array<std::size_t, static_cast<std::size_t>(ItemState::done) + 1> counts_{};
  ItemIndex front_ = 0, turn_ = 0, last_start_ = 0;
  Items asked_;  // by the next request

  // These are about the present recount.
  std::vector<bool> was_asked_;
  Part part_ = Part::front;
  Instant limit_{};
  bool has_found_front_ = false;
};

}  // namespace klock
