// SPDX-License-Identifier: MIT
// Detects a `klock run` whose lock name was forgotten. Without this check, `klock run sudo -n id` would take
// "sudo" as the lock's name and run `id` without sudo.
#pragma once

#include "cli/words.hpp"

#include <string>
#include <string_view>

namespace klock {

// Whether `name` is a well-known program that runs another one: sudo, sh, /usr/bin/env, timeout ...
bool is_wrapper(std::string_view name);

// The message for a lock name that is probably the start of the command, such as "sudo".
std::string no_name_given(const Syntax& syntax, const std::string& name);

// Refuses sudo, su and doas as names, also with a directory in front; and sh, env, timeout and the like if
// the next word is a number, an assignment or an option that klock lacks. A `--` after the name allows them.
// Precondition: `words` has an operand. Errors: usage.
Status check_name_is_given(const ParsedWords& words);

}  // namespace klock
