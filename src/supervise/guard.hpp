// SPDX-License-Identifier: MIT
// The guard: the process between klock and the command, which starts the command and stops it before the
// lease ends, even if klock is frozen or dead. guarded_command.hpp is the klock process's side.
#pragma once

#include "supervise/dead_mans_switch.hpp"
#include "supervise/guard_ipc.hpp"
#include "util/fd.hpp"

namespace klock {

// The guard's main function, called right after the fork. `socket` is the guard's end of the socket to the
// klock process. The other arguments are not copied, so they must stay valid. The guard closes the
// descriptors that klock has opened, and keeps the inherited ones until its last command has got them.
[[noreturn]] void be_the_guard(Fd socket, GuardState& shared, CommandOptions& options,
                               const DeadMansSwitch& last_resort);

}  // namespace klock
