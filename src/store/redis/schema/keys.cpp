// SPDX-License-Identifier: MIT
#include "store/redis/schema/keys.hpp"

#include "lease/statistics.hpp"

namespace klock::redis {
namespace {

// The text with which the keys of the index, the log and the statistics begin. Its hash tag puts them into
// one Cluster slot.
std::string base_of(std::string_view prefix) {
  // Put "klock" in front if the key would otherwise begin with "{}", which is no hash tag.
  const std::string tag = prefix.empty() || prefix.front() == '}' ? "klock" : "";
  return "{" + tag + std::string(prefix) + "}:";
}

std::string base_of_lock(std::string_view key) {
  return hash_tag(key).empty() ? '{' + std::string(key) + "}:" : std::string(key) + ":klock:";
}

}  // namespace

std::string_view slot_part(std::string_view key) {
  const std::string_view tag = hash_tag(key);
  return tag.empty() ? key : tag;
}

LockKeys::LockKeys(std::string_view lock_key, std::string_view prefix, std::string_view group)
    : key(lock_key),
      index(index_key(prefix)),
      events(events_key(prefix)),
      groups(groups_key(prefix)),
      stats(stats_key(prefix, group)),
      other_stats(stats_key(prefix, k_other_group)),
      jobs(jobs_key(prefix)) {
  const std::string base = base_of_lock(key);
  holders = base + "holders";
  waiters = base + "waiters";
  queue = base + "queue";  // the scripts derive the channels from this name
  fence = base + "fence";
  requests = requests_key(key);
  readers = base + "readers";
  slots = base + "slots";
  joined = base + "joined";
  newest = base + "newest";
  channel_prefix = base + "wake:";
  pause = once_key(k_pause_key);
}

std::string requests_key(std::string_view lock_key) {
  const std::string base = base_of_lock(lock_key);
  return base + "requests";
}

std::string once_key(std::string_view lock_key, std::string_view once) {
  const std::string base = base_of_lock(lock_key);
  return base + "once:" + std::string(once);
}

std::optional<std::pair<std::string, std::string>> parse_once_key(std::string_view key) {
  constexpr std::string_view k_after_braces = "}:once:", k_after_tag = ":klock:once:";
  const std::size_t close = key.find('}');
  if (close == key.npos) return std::nullopt;
  if (key.starts_with('{') && key.substr(close).starts_with(k_after_braces))
    return std::pair(std::string(key.substr(1, close - 1)),
                     std::string(key.substr(close + k_after_braces.size())));
  const std::size_t end = key.find(k_after_tag, close);
  if (end == key.npos) return std::nullopt;
  return std::pair(std::string(key.substr(0, end)), std::string(key.substr(end + k_after_tag.size())));
}

std::string index_key(std::string_view prefix) {
  return base_of(prefix) + "index";
}

std::string groups_key(std::string_view prefix) {
  return base_of(prefix) + "groups";
}

std::string stats_key(std::string_view prefix, std::string_view group) {
  return base_of(prefix) + "stats:" + std::string(group);
}

std::string jobs_key(std::string_view prefix) {
  return base_of(prefix) + "jobs";
}

std::string events_key(std::string_view prefix) {
  return base_of(prefix) + "events";
}

}  // namespace klock::redis
