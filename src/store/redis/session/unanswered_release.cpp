// SPDX-License-Identifier: MIT
#include "store/redis/session/unanswered_release.hpp"

#include <atomic>

namespace klock::redis {
namespace {

std::atomic<Instant>& last_unanswered() {
  static std::atomic<Instant> sent;
  return sent;
}

}  // namespace

std::string release_time(Instant sent) {
  return std::to_string(std::chrono::floor<std::chrono::microseconds>(sent.time_since_epoch()).count());
}

void note_unanswered_release(Instant sent) {
  Instant known = last_unanswered();
  while (known < sent && !last_unanswered().compare_exchange_weak(known, sent)) continue;
}

std::string last_unanswered_release() {
  const Instant sent = last_unanswered();
  return sent == Instant() ? std::string() : release_time(sent);
}

}  // namespace klock::redis
