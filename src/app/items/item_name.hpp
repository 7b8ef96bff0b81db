// SPDX-License-Identifier: MIT
// The identity of the items of `klock each`, and the names of their locks and files. The names are a stored
// format: if a name changed, its item would be done again. "Names of items" in src/INTERNALS.md defines
// them. Each `item` is the text as it was listed, and may have any bytes. All functions are pure.
#pragma once

#include "lease/name.hpp"

#include <vector>

namespace klock {

// The item without leading spaces and a leading ./. `keeps_spaces` is for a list with -0.
std::string_view bare_item(std::string_view item, bool keeps_spaces);
// Two items are the same if this text is: bare_item() without the password of a URL.
std::string identity_of(std::string_view item, bool keeps_spaces);
// For people: the item without the secrets of a URL, shortened to about `longest` bytes. If something is
// masked, the start of the digest in the name of its lock follows.
std::string shown_item(std::string_view item, std::size_t longest = 500);

class ItemNames {
 public:
  // Errors: usage, if `name` is no valid name or leaves no room for items.
  static Result<ItemNames> make(const std::string& prefix, const std::string& name,
                                bool keeps_spaces = false);

  const LockName& batch() const { return batch_; }  // the lock NAME
  // Different items get different locks, which make_lock_name() leaves unchanged. No name has a URL's secret.
  LockName lock_of(std::string_view item) const;
  // lock_of(), and then the other locks under which a release up to 0.6.0 may have stored a mark or a pause
  // of the item. Those may have secrets.
  std::vector<LockName> all_locks_of(std::string_view item) const;
  // all_locks_of() the item that a user means by `text`, which is spelled as in a list or as in a lock's
  // name. Empty for a name with a digest, which does not give its item back.
  std::vector<LockName> all_locks_typed_as(std::string_view text) const;
  // The name of the item's file in the directory of --output-dir: at most 204 bytes, and without a slash or a
  // secret. Different items get different names.
  std::string output_name_of(std::string_view item) const;

 private:
  ItemNames(std::string prefix, LockName batch, bool keeps_spaces)
      : prefix_(std::move(prefix)), batch_(std::move(batch)), keeps_spaces_(keeps_spaces) {}

  std::string with_digest(std::string_view shown, std::string_view text) const;
  LockName lock_of_text(std::string_view text) const;

  std::string prefix_;
  LockName batch_;
  bool keeps_spaces_;
};

}  // namespace klock
