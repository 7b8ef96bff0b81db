// SPDX-License-Identifier: MIT
// The memos of a state directory (HostStore::memo()). Each is a mark in the folder memos/once. Its key is
// "memo", and for a --job "memo." and the fnv_pair_hex() of that name. `job` has the key of the work, `note`
// the witness, and `message` the server. `mtime` has the end of the marks, in milliseconds, if the memo ends
// before them. This is a stored format.
#pragma once

#include "jobs/host_store.hpp"
#include "store/local/directory/state_directory.hpp"

namespace klock {

// All three are best effort.
std::optional<Memo> read_memo(const StateDirectory& state, const std::string& lock_key,
                              const std::string& job);
void write_memo(const StateDirectory& state, const std::string& lock_key, const Memo& memo);
void erase_memos(const StateDirectory& state, const std::set<std::string>& lock_keys,
                 const MemoFilter& is_wanted);

}  // namespace klock
