// SPDX-License-Identifier: MIT
// The locks of the items of `klock each`. Their names are a stored format: if a name changed, its item would
// be done again. "The names of items" in klock-syntax(7) defines them. All functions are pure.
#pragma once

#include "lease/name.hpp"

namespace klock {

class ItemNames {
 public:
  // Errors: usage, if `name` is no valid name or leaves no room for items.
  static Result<ItemNames> make(const std::string& prefix, const std::string& name);

  const LockName& batch() const { return batch_; }  // the lock NAME
  // `item` may have any bytes. Different items get different locks, which make_lock_name() leaves unchanged.
  LockName lock_of(std::string_view item) const;
  // Whether the name of some item's lock is the batch's name, a colon and `text`.
  bool is_encoded(std::string_view text) const;

 private:
  ItemNames(std::string prefix, LockName batch) : prefix_(std::move(prefix)), batch_(std::move(batch)) {}
  std::string with_digest(std::string_view item) const;

  std::string prefix_;
  LockName batch_;
};

// The name of the item's file in the directory of --output-dir: at most 204 bytes, and without a slash.
// Different items get different names.
std::string output_name_of(std::string_view item);

}  // namespace klock
