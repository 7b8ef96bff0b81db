// SPDX-License-Identifier: MIT
// A keeper may keep a hold for up to two seconds after the script's `klock release` has returned. The
// script's later commands must not take that hold for their own. All of this is best effort.
#pragma once

#include "app/context.hpp"
#include "util/fd.hpp"

#include <span>

namespace klock {

// For the keeper of the hold `id`: announces the deferral until the socket is closed. The keeper also needs
// the label id_for_deferred_release().
Fd announce_deferred_release(std::string_view id);

// Whether a keeper defers the release of the hold `id`. Reads all of /proc only if that is announced.
bool is_release_deferred(std::string_view id);

// Blocks while a keeper defers the release of our callers' hold of one of `locks`, for a few seconds at most.
void await_deferred_release(const Context& context, std::span<const LockName> locks);

}  // namespace klock
