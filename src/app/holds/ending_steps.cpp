// SPDX-License-Identifier: MIT
#include "app/holds/ending_steps.hpp"

#include "app/stop/stop_wait.hpp"

#include <algorithm>
#include <map>

namespace klock {
namespace {

// Whether a hold in `mode` with `fence` has begun while the work of `ours` still ran, and must not have.
bool overlaps(const EndingHold& ours, std::uint64_t fence, Mode mode) {
  // A fence is the store's time (us) when its hold began. NTP may slow the store's clock by 0.05 %.
  const auto held =
      std::chrono::floor<std::chrono::microseconds>(ours.ending.release_begun() - ours.lease.acquired_at);
  const std::uint64_t end = ours.lease.fence + static_cast<std::uint64_t>((held - held / 2000).count());
  return fence > ours.lease.fence && fence < end &&
         (mode == Mode::exclusive || ours.claim.mode == Mode::exclusive);
}

// The log has no start of an item that is still running, so the present holders count too.
bool shows_loss(const EndingHold& ours, const std::vector<const Event*>& events, const LockState& state) {
  const std::string id = ours.claim.token.id();
  bool is_lost = std::ranges::any_of(state.holders, [&](const Holder& holder) {
    return overlaps(ours, holder.fence, holder.shares ? Mode::shared : Mode::exclusive);
  });
  for (const Event* const event : events) {
    const bool is_ours = event->id == id;
    // One server of a Redlock may log a loss before the others log the release.
    if (is_ours && (event->kind == EventKind::released || event->kind == EventKind::forced)) return false;
    is_lost |= is_ours ? event->kind == EventKind::lost
                       : event->kind == EventKind::acquired && overlaps(ours, event->fence, event->mode);
  }
  return is_lost;
}

EventPage read_log_since(LockStore& store, std::uint64_t fence, Duration time) {
  const auto read = [&] {
    return store.history().events({static_cast<std::int64_t>(fence / 1000)}, BootClock::now() + time, {});
  };
  auto page = read();
  // The store's own connection may still lead to the old server.
  if (!page && is_transient(page.error().kind)) page = read();
  return page ? *std::move(page) : EventPage();
}

// A request that was cut short says nothing about the next one, whatever its error is.
Error as_outage_if(bool was_cut_short, Error error) {
  if (was_cut_short) error.kind = ErrorKind::unreachable;
  return error;
}

}  // namespace

void log_survivors(LockStore& store, EndingHold& hold) {
  const EndPlan::Survivors& survivors = *hold.ending.plan().survivors;
  log_incomplete_stop(store, hold.claim, hold.lease, survivors.request, survivors.warning);
  hold.ending.on_survivors_logged(BootClock::now());
}

void verify_releases(LockStore& store, std::span<EndingHold* const> holds, Duration time) {
  std::uint64_t first_fence = UINT64_MAX;
  std::vector<LockName> locks;
  std::vector<MarkName> names;
  for (const EndingHold* const hold : holds) {
    first_fence = std::min(first_fence, hold->lease.fence);
    locks.push_back(hold->claim.lock);
    if (hold->ending.owes_mark()) names.push_back({hold->claim.lock, hold->claim.once->key});
  }
  const EventPage log = read_log_since(store, first_fence, time);
  std::map<std::string_view, std::vector<const Event*>> events;
  for (const Event& event : log.events) events[event.lock.key].push_back(&event);
  const auto states = store.inspect_each(locks, BootClock::now() + time, {});
  const auto marks =
      names.empty() ? BriefMarks() : store.facets().marks->read_marks(names, BootClock::now() + time, {});
  for (std::size_t i = 0, named = 0; i < holds.size(); ++i) {
    HoldEnding& ending = holds[i]->ending;
    const bool has_mark = ending.owes_mark() && marks && (*marks)[named++];
    ending.on_verified(shows_loss(*holds[i], events[locks[i].key], states ? (*states)[i] : LockState()),
                       has_mark, BootClock::now());
  }
}

Status add_marks(LockStore& store, std::span<EndingHold* const> holds, bool takes_our_login, Instant deadline,
                 Interrupt interrupt) {
  std::vector<NewMark> marks;
  for (const EndingHold* const hold : holds) marks.push_back({hold->claim, hold->ending.plan().end.note});
  Status added = store.facets().marks->add_marks(marks, deadline, interrupt);
  if (!added) added = Unexpected(as_outage_if(is_raised(interrupt), added.error()));
  for (EndingHold* const hold : holds)
    added ? hold->ending.on_mark_added()
          : hold->ending.on_error(added.error(), takes_our_login, BootClock::now());
  return added;
}

void report_release(HoldEnding& ending, const Result<ReleaseResult>& released, bool takes_our_login,
                    Instant deadline) {
  const Instant now = BootClock::now();
  if (released) return ending.on_released(*released, now);
  ending.on_error(as_outage_if(now >= deadline, released.error()), takes_our_login, now);
}

}  // namespace klock
