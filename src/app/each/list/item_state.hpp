// SPDX-License-Identifier: MIT
// Which item of `klock each` is meant, and how far an invocation has come with it.
#pragma once

#include <cstddef>
#include <vector>

namespace klock {

using ItemIndex = std::size_t;  // the item's place in the list
using Items = std::vector<ItemIndex>;

//                +------ returning <------+
//                v           ^            |
//     start --> left ----> taken ----> running ----> succeeded ----> done
//                ^           |            |              |
//                +-----------+------------+              |
//                            v            v              v
//                            +--------> failed <---------+
//
// An item that is left or has failed is also done as soon as klock finds its mark. The schedule has the state
// of each item. The HoldTable has that of each held item once more, for the guard.
enum class ItemState : unsigned char {
  left,       // it waits for its turn, or has had it without a result
  taken,      // its lock is asked for or held
  returning,  // it has not started, and gets another turn once the store has its lock back
  running,    // a worker has it
  succeeded,  // its hold is ending, and its mark is on the way (app/holds/hold_ending.hpp)
  failed,     // it gets no further turn
  done
};

// How an item's turn has ended.
enum class ItemEnd : char {
  done,      // Its command has succeeded, and its mark is stored.
  failed,    // It could not be started, its command has failed, or it has got no mark that counts.
  skipped,   // The take has found its mark: another invocation has done it.
  busy,      // Another invocation has its lock. It waits for the next pass.
  paused,    // Its lock is paused. It is left, as nobody waits for a pause.
  untried,   // It has not started, and is `returning`.
  refused,   // Another state directory has its mark. It is left.
  changed,   // With --changed: its file has changed before the command. It is left.
  missing,   // With --changed: its file has disappeared before the command. It is left.
  rewritten  // With --changed: its file has changed during a command that has succeeded. It is left.
};

constexpr bool is_lost_race(ItemEnd end) {
  return end == ItemEnd::skipped || end == ItemEnd::busy;
}

// Whether the invocation has asked for the item's lock without getting to work on it.
constexpr bool was_taken_in_vain(ItemEnd end) {
  return is_lost_race(end) || end == ItemEnd::paused || end == ItemEnd::untried;
}

// What the store says of an item, whoever has worked on it.
enum class StoredState { pending, running, paused, done };

}  // namespace klock
