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
std::string no_name_given(const std::string& name);

// Guesses whether the first operand of `klock run` is a program rather than a lock name; `words` must have
// that operand. A suspect operand is a usage error if no `--` ended the options, gets a warning if it came
// after the `--`, and is accepted if a `--` follows it. The rule is in klock-syntax(7), "A forgotten name".
// Also warns of a name that is a stray word, or an unexpanded variable.
Status check_name_is_given(const ParsedWords& words);

}  // namespace klock
