// SPDX-License-Identifier: MIT
// The memos of a state directory (HostStore::memo()). Each is a mark in the folder memos/once. This is a
// stored format. A lock has them under these keys:
//
//   memo          the last of any job, as in 0.8.0. A lock without a --job has only this one
//   memo.DIGEST   that of the --job whose name has this fnv_pair_hex()
//   memo.own      that of the lock's own job, once a --job has taken its place
//
// `job` has the key of the work, `note` the witness, `message` the server, and `work` the DIGEST of a --job.
// `mtime` has the end of the marks, in milliseconds, if the memo ends before them.
#pragma once

#include "jobs/host_store.hpp"
#include "store/local/directory/state_directory.hpp"

namespace klock {

// All three are best effort.
std::optional<Memo> read_memo(const StateDirectory& state, const MarkName& work, const std::string& job);
void write_memo(const StateDirectory& state, const std::string& lock_key, const Memo& memo);
void erase_memos(const StateDirectory& state, const std::set<std::string>& lock_keys,
                 const MemoFilter& is_wanted);

}  // namespace klock
