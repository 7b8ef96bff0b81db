// SPDX-License-Identifier: MIT
// Warns of a key of --once that would skip work which is due, or repeat work which is done. Nothing here asks
// the store.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"

namespace klock {

void warn_of_slips_in_once(const std::string& key, const RunRequest& request, const Context& context);
// For a run that `mark` has made skip its work.
void warn_of_outdated_mark(const std::string& name, const Marker& mark, const Context& context);

}  // namespace klock
