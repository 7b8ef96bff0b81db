// SPDX-License-Identifier: MIT
// Closes the descriptors that a forked process must not keep. Some descriptors come from klock's caller and
// are meant for the command (0-2, a make job server, a script's `exec 3>`). The guard keeps these only until
// the command has them, so that it holds no pipe open after the command. A keeper keeps none of them.
#pragma once

#include "util/fd.hpp"

#include <optional>
#include <string_view>
#include <vector>

namespace klock {

// Moves `fd` to a number above 2, unless it has one already. A new descriptor can be 0, 1 or 2 if klock was
// started without stdin, stdout or stderr.
Fd above_stdio(Fd fd);

// Returns 1 or 2 if `path` is one of the usual names of our standard output or error, such as "/dev/stderr".
// Such a path must neither be replaced nor opened: a reopened file would be written from its start, and a
// socket cannot be opened at all.
std::optional<int> standard_descriptor(std::string_view path);

// Whether `fd` is a pipe or a socket whose other end is closed. Does not block.
bool has_no_reader(int fd);

// Closes every close-on-exec descriptor except `kept`. Those are the ones that the klock process has opened;
// in a forked child they would keep klock's connection to the store open after klock's death. Inherited
// descriptors stay open, except that without /proc those from 1024 on are closed too.
void close_descriptors_of_klock(const std::vector<int>& kept);

// Closes the descriptors above 2 that klock has inherited from its caller. Close-on-exec descriptors stay
// open.
void close_descriptors_of_caller();

// Closes every descriptor above 2 except `kept`, in which -1 is ignored.
void close_all_but(const std::vector<int>& kept);

// Makes descriptors 1 and 2 copies of `fd`, which is above 2, or does nothing for -1. Only makes system
// calls. Returns false, with errno, on failure.
bool redirect_output(int fd);
// Likewise, but points descriptor 0 at /dev/null.
bool point_stdin_to_nothing();

// Points descriptors 0-2 at /dev/null. If /dev/null cannot be opened, they become copies of `harmless`, which
// must be a descriptor that nothing can be written to.
void detach_stdio(int harmless);

}  // namespace klock
