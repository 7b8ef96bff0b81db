// SPDX-License-Identifier: MIT
// Writes shell code for a shell to evaluate, such as the output of `klock acquire`.
#pragma once

#include "util/text/shell_word.hpp"

#include <string>
#include <string_view>

namespace klock {

enum class Shell {
  posix,  // sh, bash, dash, zsh, ksh
  fish
};

// Quotes `text` as one word that `shell` reads back exactly. `text` may have any bytes except NUL, which a
// shell word cannot hold.
std::string shell_quoted(std::string_view text, Shell shell = Shell::posix);

// A command that sets and exports `variable`, on a line of its own. The line ends in a semicolon, so that it
// still works in an `eval` without quotes, which joins the lines.
std::string shell_export(std::string_view variable, std::string_view value, Shell shell);

// A command that unsets the exported `variable`, and succeeds even if the variable was not set. The line ends
// in a semicolon, as in shell_export().
std::string shell_unset(std::string_view variable, Shell shell);

// A command that does nothing but fail with `status`, which must not be 0. The line ends in a semicolon, as
// in shell_export().
std::string shell_failure(int status, Shell shell);

}  // namespace klock
