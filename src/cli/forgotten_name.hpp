// SPDX-License-Identifier: MIT
// `klock run sudo -n id` would take "sudo" as the lock's name and run `id` without sudo.
#pragma once

#include "cli/words.hpp"

#include <string>
#include <string_view>

namespace klock {

// Whether `name` is a well-known program that runs another one: sudo, sh, /usr/bin/env, timeout ...
bool is_wrapper(std::string_view name);

// The message for a wrapper in the place of the lock's name.
std::string no_name_given(const std::string& name);

// For the words of `run`, which must have a name. klock-syntax(7), "A forgotten name", has the rule. May
// print a warning. Errors: usage.
Status check_name_is_given(const ParsedWords& words);

}  // namespace klock
