// SPDX-License-Identifier: MIT
// The names of the Redis keys and channels that klock uses, for one lock and for a whole prefix.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

// The part of a key that decides about its Cluster slot: its hash tag, if it has one, else the whole key.
std::string_view slot_part(std::string_view key);

std::string requests_key(std::string_view lock_key);  // LockKeys::requests
// The key of a mark of the lock `lock_key`.
std::string once_key(std::string_view lock_key, std::string_view once);
// The inverse: the lock's key and `once`. nullopt: `key` is not that of a mark.
std::optional<std::pair<std::string, std::string>> parse_once_key(std::string_view key);

// The keys of one lock, in the order in which the scripts expect them (see scripts/keys.lua). Except for
// those that all locks share (see common()), they lie in the Cluster slot of the lock's key, and are named
// "KEY:klock:PART" if the lock's key has a hash tag, and "{KEY}:PART" otherwise. If the lock's key has a '}'
// but no hash tag, the keys lie in different slots, which a Cluster refuses.
struct LockKeys {
  // `group` is the lock's group in the statistics.
  LockKeys(std::string_view key, std::string_view prefix, std::string_view group = {});

  std::string key;
  std::string holders;
  std::string waiters;
  std::string queue;
  std::string fence;
  std::string requests;
  std::string readers;
  std::string slots;
  std::string joined;
  std::string pause;
  std::string newest;       // see NewestStore; no script uses it
  std::string index;        // the list of all locks of the prefix
  std::string events;       // the log of the prefix
  std::string groups;       // the list of the prefix's groups that have statistics
  std::string stats;        // the statistics of the lock's group
  std::string other_stats;  // the statistics shared by the groups that found no room in `groups`
  std::string jobs;         // the records of the prefix's jobs
  std::string channel_prefix;

  // The lock's own keys, as a script takes them. `once` is the mark's key (see once_key()), or empty if
  // there is no mark.
  std::vector<std::string_view> own(std::string_view once = {}) const {
    return {key,  holders, waiters, queue, fence, requests, readers, slots, joined, once.empty() ? key : once,
            pause};
  }
  // The keys that all locks of the prefix have in common: index, log, statistics and jobs.
  std::vector<std::string_view> common() const { return {index, events, groups, stats, other_stats, jobs}; }
  std::string once_key(std::string_view once) const { return redis::once_key(key, once); }
  std::string channel(std::string_view id) const { return channel_prefix + std::string(id); }
};

// The sorted set that lists the locks of a prefix. A member is a lock's key, and its score is the time when
// the entry may be removed. The set's name begins with '{', so no lock under an ordinary prefix can have that
// name.
std::string index_key(std::string_view prefix);
// The stream with the audit log of a prefix.
std::string events_key(std::string_view prefix);
// The sorted set of the groups that have statistics. A member is a stats_key(), and its score is the time of
// the group's last use.
std::string groups_key(std::string_view prefix);
// The hash with the record of each job of a prefix (jobs/job_record.hpp).
std::string jobs_key(std::string_view prefix);
// The hash with the statistics of one group.
std::string stats_key(std::string_view prefix, std::string_view group);

}  // namespace klock::redis
