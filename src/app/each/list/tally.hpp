// SPDX-License-Identifier: MIT
// What a call of `klock each` knows of each item, and whose marks it reads next to learn of the other calls'
// work. A Tally reads no clock and no store, and has no say in which items start.
#pragma once

#include "app/each/list/item_list.hpp"
#include "util/clock.hpp"

#include <array>
#include <span>

namespace klock {

// How many items one request to the store is about at most.
inline constexpr std::size_t k_items_per_request = 1000;

// A *recount* reads the marks of items that are left or have failed, in two parts. The first part begins a
// little before the *front*, the place where marks have last appeared, because calls with the same list work
// there. The second part takes its turn through the whole list, for calls with other orders. Each part goes
// on for as long as its requests find marks.
class Tally {
 public:
  enum class State : unsigned char { left, running, failed, done };

  // `items` must outlive the tally. All items begin as left.
  explicit Tally(std::span<const std::string_view> items);

  // Precondition of these two: `item` is an element of the list, and not a copy of its text.
  State state_of(std::string_view item) const { return states_[position_in(items_, item)]; }
  void set(std::string_view item, State state);
  std::size_t count(State state) const { return counts_.at(static_cast<std::size_t>(state)); }

  // From `limit` on, neither part goes on after a find. Otherwise calls with shuffled lists, whose marks
  // appear everywhere, would do nothing but read.
  void begin_recount(Instant limit);
  void begin_full_recount();  // reads every item that is left or has failed
  void end_recount() { asked_.clear(); }
  bool is_recounting() const { return !asked_.empty(); }
  Items items_to_recount() const;
  // `marked` has one element for each of items_to_recount().
  void on_recount(const std::vector<bool>& marked, Instant now);

 private:
  enum class Part { front, turn, all };

  bool lacks_mark(std::size_t position) const;
  void set_at(std::size_t position, State state);
  void begin(Part part, std::size_t position);
  void ask_from(std::size_t position);

  const std::span<const std::string_view> items_;
  std::vector<State> states_;
  std::array<std::size_t, 4> counts_{};
  // These are positions in the list.
  std::size_t front_ = 0, turn_ = 0;
  std::size_t last_start_ = 0;
  std::vector<std::size_t> asked_;  // by the next request

  // These are about the present recount.
  std::vector<bool> was_asked_;
  Part part_ = Part::front;
  Instant limit_{};
  bool has_found_front_ = false;
};

}  // namespace klock
