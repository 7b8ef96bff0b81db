// SPDX-License-Identifier: MIT
// Which pause binds a user of the local store. A pause that cannot be read counts as none.
#pragma once

#include "store/local/history/marks.hpp"

namespace klock {

// The pause by which root binds all users of the default store (accounts.hpp). Root pauses the jobs of others
// by their names, so the lock of a run with --key is paused with its name too.
std::optional<Pause> pause_of_root(const LockName& lock, const std::string& prefix);

// The pause that keeps this user from `lock`: the one among `marks` or, in the default store, root's.
std::optional<Pause> binding_pause(const Marks& marks, const LockName& lock, const std::string& prefix);

}  // namespace klock
