// SPDX-License-Identifier: MIT
// What a call of `klock each` tells of its items at the end: on the terminal, and in the record of its job.
#pragma once

#include "app/each/schedule.hpp"

#include <array>

namespace klock {

// Lives in shared memory. The dispatcher writes it, and the klock process reads it after the dispatcher's
// end, however that has come. `name` is that of the batch. No function blocks.
class CallReport {
 public:
  // Call it only once the marks have been read.
  void set_counts(const ItemCounts& counts) { counts_ = counts; }
  // `cause` is stored, and so must have no word of the command.
  void add_failure(const std::string& name, const std::string& store, std::string_view item,
                   const std::string& cause);

  // "3 done now, 200 done before or by others, 1 failed, 0 left"; "" without counts.
  std::string summary() const;
  // The last lines about failed items that fit into a job's record, and then a line with the summary and the
  // last failure; "" if no item has failed.
  std::string stored_text(const std::string& name) const;

 private:
  using Text = std::array<char, 1024>;  // ends in NUL

  std::optional<ItemCounts> counts_;
  Text lines_{}, last_failure_{};
};

}  // namespace klock
