// SPDX-License-Identifier: MIT
// The memos of a state directory (HostStore::memo()). Each is a mark with the key "memo" in the folder
// memos/once: `job` has the key of the work, `note` the witness, and `message` the server. This is a stored
// format.
#pragma once

#include "jobs/host_store.hpp"
#include "store/local/directory/state_directory.hpp"

namespace klock {

// All three are best effort.
std::optional<Memo> read_memo(const StateDirectory& state, const std::string& lock_key);
void write_memo(const StateDirectory& state, const std::string& lock_key, const Memo& memo);
void erase_memo(const StateDirectory& state, const std::string& lock_key);

}  // namespace klock
