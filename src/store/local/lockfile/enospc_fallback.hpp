// SPDX-License-Identifier: MIT
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <string>
#include <string_view>

namespace klock {

// Keeps a short text in the kernel when the disk is full. It is stored as shared locks on single bytes of a
// file (byte_locks.hpp); each offset encodes four characters.
//
//   1 | page (22 bits) | position in the text (8) | characters (32)
//
// `offset` is where the text should have been written; there is room for one text in each page of 4096 bytes.
// It lasts as long as the locks of `fd`. `fd` cannot read it, but other descriptions and /proc/locks can, so
// it must not contain secrets. Several may pin the same text. Nothing blocks.

inline constexpr std::size_t k_longest_pinned = 1024;

// Best effort. Precondition: `text` has no NUL.
void pin_text(int fd, off_t offset, std::string_view text);
void unpin_texts(int fd);

// Empty: there is none.
std::string pinned_text(int fd, off_t offset);

}  // namespace klock
