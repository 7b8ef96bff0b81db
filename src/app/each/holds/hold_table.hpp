// SPDX-License-Identifier: MIT
// The items whose locks a call of `klock each` may hold, in memory that it shares with its guards. If the
// klock process dies, the call's guard finds here what it has to mark and to release.
#pragma once

#include "app/each/list/file_state.hpp"
#include "util/text/text_field.hpp"

#include <array>
#include <atomic>

namespace klock {

// A process may die at any moment, so `state` changes after the members that it gives a meaning.
struct HoldRow {
  enum class State : char {
    free,
    taken,     // or asked for
    unmarked,  // taken, and without its old mark, which had `note`
    started,   // in `slot`, with `file` as it was before
    failed,    // or bound to fail, as after a signal
    succeeded  // its mark is to have `note`
  };

  void set(State next, const std::string& its_note) {
    put_text(note, its_note);
    state = next;
  }

  std::atomic<State> state = State::free;
  std::size_t position = 0;  // in the list
  std::size_t slot = 0;
  FileState file;
  std::array<char, 33> token{};
  std::array<char, 80> note{};
};

class HoldTable {
 public:
  static constexpr std::size_t k_rows = 32'768;
  static constexpr std::size_t k_slots = 256;

  HoldTable() {}  // NOLINT(modernize-use-equals-default): rows take no memory until they are added

  std::size_t size() const { return size_; }
  // Precondition: size() < k_rows. Returns the index of the new row.
  std::size_t add() {
    new (&rows_[size_]) HoldRow;
    return size_++;
  }
  HoldRow& operator[](std::size_t index) { return rows_[index]; }

  std::atomic<bool> has_begun = false;  // the call has had its lock
  // The guard of a slot sets this when its command succeeds, as the klock process may never hear of that.
  std::array<std::atomic<bool>, k_slots> has_succeeded{};

 private:
  std::atomic<std::size_t> size_ = 0;
  union {
    HoldRow rows_[k_rows];
  };
};

}  // namespace klock
