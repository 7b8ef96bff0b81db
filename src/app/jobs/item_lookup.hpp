// SPDX-License-Identifier: MIT
// Finds out whether a typed name means an item of `klock each`. Each request has --store-timeout.
#pragma once

#include "app/context.hpp"

namespace klock {

// Reads `argument` as NAME:ITEM, with the item spelled as in its list or in its lock's name, and returns
// ItemNames::all_locks_of() that item. NAME is the longest text before a colon that is a batch. The result is
// empty if there is no such batch, or with a `key`; and if `argument` has a digest or a `*`, is an existing
// file, or is another lock that is in use, or is paused without the item. Makes no request for an argument
// without a colon. Errors: the store's, but a user who may not read the records gets an empty result.
Result<std::vector<LockName>> item_spelled_as(const Context& context, const std::string& argument,
                                              const std::optional<std::string>& key);

// Whether the holder of `state` seems to run an item: its lock is no job, and an invocation on its host holds
// the text before one of the colons. False if the store does not tell.
bool is_item_of_invocation(const Context& context, const LockState& state);

}  // namespace klock
