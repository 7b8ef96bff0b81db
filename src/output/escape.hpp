// SPDX-License-Identifier: MIT
// Escapes text that others wrote, so that printing it cannot control or mislead a terminal.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace klock {

// Control characters (C0, DEL, C1), invalid UTF-8, and bidirectional and other invisible formatting
// characters become \xNN or \u{NNNN}; a backslash is doubled. A result longer than `limit` bytes is cut to at
// most `limit` bytes, and then "..." is appended.
std::string escape_text(std::string_view text, std::size_t limit = 1000);

// Like escape_text(), but for text of which parts are escaped already: backslashes are not doubled, and
// nothing is cut. Idempotent.
std::string terminal_safe(std::string_view text);

}  // namespace klock
