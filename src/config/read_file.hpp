// SPDX-License-Identifier: MIT
#pragma once

#include <tl/expected.hpp>

#include <string>

namespace klock {

// The whole of a small file, at most 1 MiB. A pipe, such as <(command) of a shell, is waited for up to 5 s.
// Reading the pipe again gives the same text. For the main thread only.
// On failure an errno value: EFBIG when larger, ETIMEDOUT when a pipe stays silent.
// With Extent::first_line the rest of a pipe stays unread, as it may be the input of the command.
enum class Extent { whole, first_line };
tl::expected<std::string, int> read_config_text(const std::string& path, Extent extent = Extent::whole);

// The same for a regular file that is not empty, belongs to this user or root, and is not writable for
// everybody. EPERM for any other.
tl::expected<std::string, int> read_trusted_text(const std::string& path);

}  // namespace klock
