// SPDX-License-Identifier: MIT
#include "store/redis/session/unanswered_release.hpp"

#include <algorithm>
#include <map>
#include <mutex>

namespace klock::redis {
namespace {

struct UnansweredReleases {
  std::mutex mutex;
  std::map<std::string, Instant> sent;  // by the token, followed by the lock's key
};

UnansweredReleases& unanswered_releases() {
  static UnansweredReleases releases;
  return releases;
}

}  // namespace

std::string release_time(Instant sent) {
  return std::to_string(std::chrono::floor<std::chrono::microseconds>(sent.time_since_epoch()).count());
}

void note_unanswered_release(const Claim& claim, Instant sent) {
  UnansweredReleases& releases = unanswered_releases();
  const std::lock_guard lock(releases.mutex);
  Instant& last = releases.sent[claim.token.value + claim.lock.key];
  last = std::max(last, sent);
}

std::string last_unanswered_release(const Claim& claim) {
  UnansweredReleases& releases = unanswered_releases();
  const std::lock_guard lock(releases.mutex);
  const auto found = releases.sent.find(claim.token.value + claim.lock.key);
  return found == releases.sent.end() ? std::string() : release_time(found->second);
}

}  // namespace klock::redis
