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

// Why an item goes to `done`, `failed`, `returning` or back to `left`. `skipped`: another invocation has done
// it. `untried`: it is returning. `refused`: another state directory has its mark. The last three are about
// the file of --changed: it is `changed` or `missing` before the command, or `rewritten` during a command
// that has succeeded.
enum class ItemEnd : char {
  done,
  failed,
  skipped,
  busy,
  paused,
  untried,
  refused,
  changed,
  missing,
  rewritten
};

// What the store says of an item, whoever has worked on it.
enum class StoredState { pending, running, paused, done };

}  // namespace klock
