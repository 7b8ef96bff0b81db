// SPDX-License-Identifier: MIT
// The wording of remedies that change a server. People carry them out to the letter, so each remedy names the
// commands in a safe order, the servers that need them, and how the change outlives a restart. Does no I/O.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/facts/server_facts.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

struct ConfigChange {
  std::string name;
  std::string value;
};

// The instructions for making these changes on the server of `facts`, and on the replicas that may replace
// it.
std::string change_config(const ServerFacts& facts, const std::vector<ConfigChange>& changes);

// The instruction to wait until the first append-only file is complete.
inline constexpr char k_await_rewrite[] =
    "wait until INFO persistence shows aof_rewrite_in_progress:0, aof_rewrite_scheduled:0 and "
    "aof_last_bgrewrite_status:ok";

// The instruction to give a user `rights`, such as "+get ~klock:*". complete_grants() fills in the user and
// appends to the text, so this instruction must come last in its remedy.
std::string grant(std::string_view rights);

// Puts `user` (empty: the default user) into each remedy made by grant(), and appends how to make the rights
// survive a restart.
void complete_grants(std::vector<Finding>& findings, const std::string& user);

// An ACL pattern for all keys or channels that begin with `start`.
std::string acl_pattern(std::string_view start);

}  // namespace klock::redis
