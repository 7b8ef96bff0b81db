// SPDX-License-Identifier: MIT
#include "store/redis/query/statistics.hpp"

#include "store/redis/schema/keys.hpp"
#include "store/redis/schema/record.hpp"
#include "util/text/number.hpp"

#include <algorithm>

namespace klock::redis {
namespace {

// Reads a field of a histogram, such as "w17", "wsum" or "wmax". `field` comes without the first letter.
void take_time(std::string_view field, std::uint64_t value, Histogram& times) {
  if (field == "sum") times.sum_ms = value;
  if (field == "max") times.max_ms = value;
  const auto bucket = to_number<std::size_t>(field);
  if (bucket && *bucket < Histogram::k_buckets) times.counts.at(*bucket) = value;
}

void take_field(std::string_view field, std::uint64_t value, GroupStatistics& group) {
  if (const auto kind = parse_event_name(field); kind && is_counted(*kind))
    group.counts.at(static_cast<std::size_t>(*kind)) = value;
  if (field == "since") group.since_wall_ms = static_cast<std::int64_t>(value);
  if (field == "succeeded") group.succeeded = value;
  if (field == "failed") group.failed = value;
  if (field == "last_success") group.last_success_wall_ms = static_cast<std::int64_t>(value);
  if (field == "last_failure") group.last_failure_wall_ms = static_cast<std::int64_t>(value);
  if (field == "refused") group.refused = value;
  if (field == "ttl") group.ttl_ms = value;
  if (field == "uttl") group.unrenewed_ttl_ms = value;
  if (field.empty()) return;
  const std::string_view rest = field.substr(1);
  if (field[0] == 'w') take_time(rest, value, group.waited);
  if (field[0] == 'h') take_time(rest, value, group.held);
  if (field[0] == 'u') take_time(rest, value, group.unrenewed);
  if (field[0] == 'l') take_time(rest, value, group.late);
}

constexpr std::string_view k_open = "open ";

// Returns the `expired` event for an open hold whose lease ended before `now_ms`. nullopt: the field is not
// that of an open hold, its value is damaged, or the lease has not ended.
std::optional<Event> overdue_hold(std::string_view field, std::string_view value, std::int64_t now_ms) {
  if (!field.starts_with(k_open)) return std::nullopt;
  field.remove_prefix(k_open.size());
  const auto ended_ms = leading_number<std::int64_t>(value);
  if (ended_ms <= 0 || ended_ms >= now_ms) return std::nullopt;
  const auto entry = parse_hold_entry(value.substr(value.find(' ') + 1));
  const std::size_t id_end = field.find(' ');
  if (!entry || entry->since_ms < 0 || id_end == field.npos) return std::nullopt;
  Details details = parse_details(entry->details);
  const ModeText mode = parse_mode(entry->mode);
  Event event;
  event.wall_us = ended_ms * 1000;
  event.kind = EventKind::expired;
  event.lock = {std::move(details.name), std::string(field.substr(id_end + 1))};
  event.mode = mode.mode;
  event.slots = mode.slots;
  event.id = field.substr(0, id_end);
  event.fence = leading_number<std::uint64_t>(entry->fence);
  event.who = std::move(details.who);
  event.held = Milliseconds(std::max<std::int64_t>(ended_ms - entry->since_ms, 0));
  event.unrenewed = entry->state == HoldState::detached;
  if (entry->state == HoldState::run && event.who.has_result) event.result = RunResult::failed;
  return event;
}

void take_group(const Reply& hash, std::string name, std::int64_t now_ms, Counted& counted) {
  for (std::size_t i = 0; i + 1 < hash.items.size(); i += 2)
    if (auto event = overdue_hold(hash.text_at(i), hash.text_at(i + 1), now_ms)) {
      event->group = name;
      counted.overdue.push_back(*std::move(event));
    }
  GroupStatistics& group = counted.groups.emplace_back(parse_statistics(hash));
  group.group = std::move(name);
  group.read_wall_ms = now_ms;
}

}  // namespace

std::string open_field(const Event& event) {
  return std::string(k_open) + hold_key(event);
}

GroupStatistics parse_statistics(const Reply& hash) {
  GroupStatistics group;
  for (std::size_t i = 0; i + 1 < hash.items.size(); i += 2)
    take_field(hash.text_at(i), static_cast<std::uint64_t>(std::max<std::int64_t>(hash.number_at(i + 1), 0)),
               group);
  return group;
}

Io<Counted> read_statistics(Client& client, const std::string& prefix, Instant deadline,
                            Interrupt interrupt) {
  KLOCK_TRY(members, client.command({"ZRANGE", groups_key(prefix), "0", "-1"}, deadline, interrupt));
  std::vector<std::string> keys;
  for (std::size_t i = 0; i < members.items.size(); ++i) keys.emplace_back(members.text_at(i));
  if (const std::string other = stats_key(prefix, k_other_group);
      std::find(keys.begin(), keys.end(), other) == keys.end())
    keys.push_back(other);
  Pipeline out;
  for (const std::string& key : keys) out.add({"HGETALL", key});
  out.add({"TIME"});
  KLOCK_TRY(hashes, client.commands(out, deadline, interrupt));
  const std::int64_t now_ms = milliseconds_of(hashes.back());
  const std::string before = stats_key(prefix, {});
  Counted counted;
  for (std::size_t i = 0; i < keys.size(); ++i) {
    if (hashes[i].is_error() && fault_of(hashes[i].text).cause == Cause::ask) {
      KLOCK_TRY(moved, client.command({"HGETALL", keys[i]}, deadline, interrupt));
      hashes[i] = std::move(moved);
    }
    // Only a refusal is a fault: a key of another type must not hide the other groups.
    if (hashes[i].is_error() && forbids(hashes[i].text)) return Unexpected<Fault>(fault_of(hashes[i].text));
    if (hashes[i].items.empty() || !keys[i].starts_with(before)) continue;
    take_group(hashes[i], keys[i].substr(before.size()), now_ms, counted);
  }
  std::sort(counted.groups.begin(), counted.groups.end(),
            [](const auto& a, const auto& b) { return a.group < b.group; });
  return counted;
}

}  // namespace klock::redis
