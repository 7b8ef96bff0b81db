// SPDX-License-Identifier: MIT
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
  scripts,    // running the scripts that do so
  queue,      // commands that the scripts use for the queue
  plain,      // instead of scripts
  one_shard,  // a script over the keys of the lock and of the prefix; not with the URL of a Cluster
  channels,   // waking those who wait
  index,      // noting the lock for `klock list`
  log,        // noting events, and `klock log`
  status      // `klock status` and `klock list`
};

// A command that klock uses, in a form that has no effect on a server without the key. The server looks at
// the user's rights first, so its answer reveals them even if ACL DRYRUN is missing or forbidden.
struct AclProbe {
  Need need;
  std::vector<std::string> words;
  std::string touches;         // the key or channel, as people know it: "{klock:NAME}:holders"; empty: none
  bool on_common_key = false;  // one of the prefix, which lies in another slot of a Cluster than the lock's
  std::string pattern = {};    // for ACL SETUSER: it covers `touches` for every name
};

// `name` is a lock name that nobody uses. To be sent in this order, as the last commands of a connection:
// those for the lock end with a transaction that subscribes.
std::vector<AclProbe> trials(const std::string& prefix, const std::string& name);

// Whether klock may do all that, and whether the server takes writes. `replies`: to each of `trials`. Pure.
std::vector<Finding> judge_permissions(const std::vector<AclProbe>& trials,
                                       const std::vector<Reply>& replies);

}  // namespace klock::redis
