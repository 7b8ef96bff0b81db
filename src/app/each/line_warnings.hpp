// SPDX-License-Identifier: MIT
// The forms of xargs and GNU parallel that `klock each` accepts with another meaning, so that it would mark
// work that has not happened. This closed list is the one exception to law 7 of ARCHITECTURE.md.
#pragma once

#include "app/requests.hpp"
#include "app/stop/unstoppable.hpp"

namespace klock {

// Returns one warning for each form that the line has. Pure.
std::vector<Warning> warnings_about_line(const EachRequest& request);

}  // namespace klock
