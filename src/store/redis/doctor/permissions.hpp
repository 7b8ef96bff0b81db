// SPDX-License-Identifier: MIT
// Finds out for `klock doctor` which of the ACL rights that klock needs the user lacks, by sending harmless
// commands.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/wire/reply.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

// What a command is needed for.
enum class Need : std::uint8_t {
  lock,       // taking, renewing and releasing
  scripts,    // running scripts at all (EVAL and EVALSHA)
  queue,      // the queue; only the scripts use these commands
  plain,      // the transactions that are used instead of scripts
  one_shard,  // one script over both a lock's key and the index; not probed with a Cluster's URL
  channels,   // waking those who wait
  index,      // adding the lock to the index, for `klock list`
  log,        // logging events, and `klock log`
  status      // `klock status` and `klock list`
};

// A command that klock uses, in a form that changes nothing as long as its key does not exist. The server
// looks at the user's rights first, so its answer reveals them even if ACL DRYRUN is missing or forbidden.
struct AclProbe {
  Need need;
  std::vector<std::string> words;
  // The key or channel that the command uses, as messages show it, such as "{klock:NAME}:holders"; empty:
  // none.
  std::string touches;
  // The key is one that all locks share (LockKeys::common()), which a Cluster may keep in another slot.
  bool on_common_key = false;
  // The pattern for ACL SETUSER that covers `touches` for every lock name.
  std::string pattern = {};
};

// The probes for all that klock needs. `name` must be a lock name that nobody uses. Send the probes in this
// order, as the last commands of a connection, because the last probes are a transaction that subscribes.
std::vector<AclProbe> trials(const std::string& prefix, const std::string& name);

// The findings on the user's rights, and on whether the server accepts writes. `replies` has one reply for
// each of `trials`. Does no I/O.
std::vector<Finding> judge_permissions(const std::vector<AclProbe>& trials,
                                       const std::vector<Reply>& replies);

}  // namespace klock::redis
