// SPDX-License-Identifier: MIT
#include "app/locking/repeated_release.hpp"

namespace klock {
namespace {

constexpr Duration k_verify_time = std::chrono::seconds(2);

bool log_shows_loss(LockStore& store, const EndedHold& hold) {
  // A fence is the store's time (us) when its hold began. NTP may slow the store's clock by 0.05 %.
  const auto began_us = static_cast<std::int64_t>(hold.lease.fence);
  const auto held = std::chrono::floor<std::chrono::microseconds>(hold.work_end - hold.lease.acquired_at);
  const std::int64_t end_ms = (began_us + (held - held / 2000).count()) / 1000;
  const auto read = [&] {
    return store.history().events({began_us / 1000}, BootClock::now() + k_verify_time, {});
  };
  auto page = read();
  // The store's own connection may still lead to the old server.
  if (!page && is_transient(page.error().kind)) page = read();
  if (!page) return false;
  bool is_lost = false;
  for (const Event& event : page->events) {
    if (event.lock.key != hold.claim.lock.key) continue;
    if (event.id == hold.claim.token.id()) {
      if (event.kind == EventKind::released || event.kind == EventKind::forced) return false;
      // One server of a Redlock may log a loss before the others log the release.
      is_lost |= event.kind == EventKind::lost;
    } else if (event.kind == EventKind::acquired && event.fence > hold.lease.fence &&
               event.wall_ms() < end_ms) {
      is_lost |= event.mode == Mode::exclusive || hold.claim.mode == Mode::exclusive;
    }
  }
  return is_lost;
}

Status verify_marker(LockStore& store, const Claim& claim) {
  KLOCK_TRY(markers, store.markers());
  const auto marker = markers->marker(claim.lock, claim.once->key, BootClock::now() + k_verify_time);
  if (marker && !*marker) return failure(ErrorKind::system, "the store had forgotten the hold");
  return {};
}

}  // namespace

void verify_release(LockStore& store, const EndedHold& hold, const HoldEnd& how, bool is_repeated,
                    ReleaseResult& released) {
  const bool was_missing = released.status == Released::gone || released.status == Released::not_mine;
  if (!released.is_assumed && !(is_repeated && was_missing)) return;
  released.status = log_shows_loss(store, hold) ? Released::gone : Released::done;
  if (released.status == Released::done && how.write_marker && hold.claim.once)
    released.marker = verify_marker(store, hold.claim);
}

}  // namespace klock
