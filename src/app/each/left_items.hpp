// SPDX-License-Identifier: MIT
// Why an invocation of `klock each` leaves items, and the message that says so at its end.
#pragma once

#include "app/each/batch.hpp"

namespace klock {

struct LeftItems {
  void note_end(ItemIndex item, ItemEnd end);
  void add_refused(Error error, std::size_t count);
  // The message about `left` items, as an error of the kind `refused`.
  Error describe(const Batch& batch, const Context& context, std::size_t left, bool has_most_failures) const;
  void tell(const Batch& batch, const Context& context, std::size_t left, bool has_most_failures) const;

  std::optional<std::pair<ItemIndex, ItemEnd>> first_changed;  // or missing
  Items rewritten;
  std::optional<Error> refusal;  // of the first item that is marked in another state directory
  std::size_t refused = 0;
  std::optional<Pause> pause;
  std::optional<ProcessInfo> drained_by;
  bool lacks_reader = false;  // of the standard output, when an item has failed
};

}  // namespace klock
