// SPDX-License-Identifier: MIT
// Finds out whether a typed name means an item of `klock each`. Each request has --store-timeout.
#pragma once

#include "app/context.hpp"

namespace klock {

// Reads `argument` as NAME:ITEM, with the item spelled as in its list, and returns the item's lock. NAME is
// the longest text before a colon that is a job which has run. Returns nullopt if there is no such job, if
// `argument` is the name of that lock already, is an existing file, or has a `*`, if a lock of that name is
// in use, or with a `key`. Makes no request unless the argument has something to encode. Errors: the store's,
// but a user who may not read the records gets nullopt.
Result<std::optional<LockName>> item_spelled_as(const Context& context, const std::string& argument,
                                                const std::optional<std::string>& key);

// Whether the holder of `state` seems to be a worker: its lock is no job, and a call on its host holds the
// text before one of the colons. False if the store does not tell.
bool is_item_of_call(const Context& context, const LockState& state);

}  // namespace klock
