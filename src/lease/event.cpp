// SPDX-License-Identifier: MIT
#include "lease/event.hpp"

#include <algorithm>
#include <array>

namespace klock {
namespace {

constexpr std::string_view k_incomplete_stop = "incomplete stop: ";

struct Named {
  EventKind kind;
  std::string_view name;
};

constexpr std::array<Named, 16> k_names{{
    {EventKind::waiting, "waiting"},
    {EventKind::acquired, "acquired"},
    {EventKind::timed_out, "timed_out"},
    {EventKind::gave_up, "gave_up"},
    {EventKind::skipped, "skipped"},
    {EventKind::renewed_late, "renewed_late"},
    {EventKind::reclaimed, "reclaimed"},
    {EventKind::released, "released"},
    {EventKind::forced, "forced"},
    {EventKind::lost, "lost"},
    {EventKind::expired, "expired"},
    {EventKind::degraded, "degraded"},
    {EventKind::reconnected, "reconnected"},
    {EventKind::stop_requested, "stop_requested"},
    {EventKind::paused, "paused"},
    {EventKind::resumed, "resumed"},
}};

}  // namespace

std::string_view event_name(EventKind kind) {
  const auto found =
      std::find_if(k_names.begin(), k_names.end(), [&](const Named& named) { return named.kind == kind; });
  return found == k_names.end() ? std::string_view() : found->name;
}

std::optional<EventKind> parse_event_name(std::string_view name) {
  const auto found =
      std::find_if(k_names.begin(), k_names.end(), [&](const Named& named) { return named.name == name; });
  if (found == k_names.end()) return std::nullopt;
  return found->kind;
}

void Event::set_unstopped(const std::string& work) {
  unstopped = work;
  reason = std::string(k_incomplete_stop) + work;
}

void Event::read_unstopped(const std::optional<std::string>& field) {
  const bool says_so = kind == EventKind::stop_requested && reason.starts_with(k_incomplete_stop);
  unstopped = field.value_or(says_so ? reason.substr(k_incomplete_stop.size()) : "");
}

void EventPage::sort_by_time() {
  std::stable_sort(events.begin(), events.end(),
                   [](const Event& a, const Event& b) { return a.wall_us < b.wall_us; });
}

void EventPage::merge(const std::vector<Event>& more) {
  events.insert(events.end(), more.begin(), more.end());
  sort_by_time();
}

Event event_of(EventKind kind, const Claim& claim) {
  Event event;
  event.wall_us = wall_us();
  event.kind = kind;
  event.lock = claim.lock;
  event.mode = claim.mode;
  event.slots = claim.slots;
  event.id = claim.token.id();
  event.who = claim.who;
  event.group = claim.group;
  event.unrenewed = claim.detached;
  event.job = claim.job;
  return event;
}

}  // namespace klock
