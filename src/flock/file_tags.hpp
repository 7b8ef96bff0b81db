// SPDX-License-Identifier: MIT
// Tags tell facts about a flock(2) lock to every process that can open the file, also where /proc does not.
#pragma once

#include "util/files/byte_locks.hpp"

#include <optional>
#include <string>

namespace klock {

// A tag is a lock on one byte far beyond the content of any file. Like a flock(2) lock, it ends with the last
// copy of its descriptor. But it can be queried without taking it, and its offset shows whose it is. A tag is
// in the way of a program that locks the whole file with fcntl(2), so klock uses tags only briefly, or where
// nothing else can tell. Nothing here blocks.

// Tags the open file description of `fd`, and removes its earlier tag with the same `purpose`. Returns
// nullopt if the file takes no tag.
std::optional<ByteRange> tag_description(int fd, const std::string& purpose);
void untag_description(int fd);  // for all purposes

// The tag that says "the file's lock of the hold `id` has ended, because I have a conflicting lock".
ByteRange successor_tag(const std::string& id);
bool has_successor_tag(int fd);  // for any hold, on the description of `fd` itself; needs /proc
bool put_tag(int fd, ByteRange tag);

// Both ask about the other descriptions of the file, and return false if the kernel does not tell.
bool is_tag_present(int fd, ByteRange tag);
bool is_tag_absent(int fd, ByteRange tag);

}  // namespace klock
