// SPDX-License-Identifier: MIT
// Keeps a short text in the kernel's byte locks when the disk is too full to write it to the lock file.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <string>
#include <string_view>

namespace klock {

// The text is stored as shared locks on single bytes of a file (byte_locks.hpp). The offset of each locked
// byte encodes four characters:
//
//   1 | page (22 bits) | position in the text (8) | characters (32)
//
// `offset` is where the text should have been written; there is room for one text in each page of 4096 bytes.
// The text lasts as long as the locks of `fd`. It cannot be read through `fd`, but through other open file
// descriptions and in /proc/locks, so it must not contain secrets. Several processes may store the same text.
// No function blocks.

inline constexpr std::size_t k_longest_text_in_locks = 1024;

// Stores `text` in byte locks. Best effort. Precondition: `text` has no NUL.
void put_text_in_locks(int fd, off_t offset, std::string_view text);
void drop_texts_in_locks(int fd);

// Returns the text that byte locks keep for `offset`, or "" if there is none.
std::string read_text_in_locks(int fd, off_t offset);

}  // namespace klock
