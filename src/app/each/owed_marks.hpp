// SPDX-License-Identifier: MIT
// The items of a call whose commands have succeeded, but whose marks are not stored yet. A call that loses
// its lease or gets a signal stops its workers, so its klock process has to store the marks that they still
// owe.
#pragma once

#include "app/each/batch.hpp"
#include "app/run/run.hpp"

#include <array>
#include <atomic>

namespace klock {

// Lives in shared memory. Any process of the call may use it, and no function blocks.
class OwedMarks {
 public:
  void add(std::size_t position, std::string_view note);
  void remove(std::size_t position);
  // The positions and the notes. Precondition: the workers have ended.
  std::vector<std::pair<std::size_t, std::string>> all() const;

 private:
  struct Place {
    std::atomic<std::size_t> item = 0;  // 0, or 1 + a position in the list
    std::array<char, 80> note{};
  };

  std::array<Place, 512> places_{};  // for the most workers, and for some that have died
};

// The error for an item that is done, but has no mark because of `why`.
Error missing_item_mark(const Batch& batch, const Context& context, std::string_view item,
                        const std::string& why);

// For the call's klock process, once the workers have ended. Flushes the disks and stores the owed marks,
// which blocks like write_late_marker(). Reports each failure, and then changes the call's outcome.
void store_owed_marks(Run& run, const Batch& batch, bool is_signalled);

}  // namespace klock
