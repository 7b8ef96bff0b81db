// SPDX-License-Identifier: MIT
#include "lease/event_json.hpp"

#include "lease/stored_json.hpp"
#include "util/text/wall_time.hpp"

namespace klock {
namespace {

constexpr std::size_t k_longest_member = 2000;
constexpr std::size_t k_longest_line = 100'000;  // more than any event takes, even fully escaped

class Line {
 public:
  void add(const char* member, std::string_view value) {
    if (!value.empty()) add_even_if_empty(member, value);
  }
  void add(const char* member, std::uint64_t value) {
    if (value != 0) json_.add_unsigned(member, value);
  }
  void add(const char* member, const std::optional<Milliseconds>& value) {
    if (value) json_.add(member, std::int64_t{value->count()});
  }
  void add_even_if_empty(const char* member, std::string_view value) {
    json_.add(member, value, k_longest_member);
  }
  void add_flag(const char* member, bool value) {
    if (value) json_.add_flag(member, true);
  }
  std::string text() const { return json_.ascii_text(); }

 private:
  JsonWriter json_;
};

std::optional<Milliseconds> ms_of(const StoredJson& json, const char* member) {
  if (!json.has(member)) return std::nullopt;
  return Milliseconds(json.number(member));
}

}  // namespace

std::string event_json(const Event& event, std::string_view store) {
  Line line;
  line.add("time", utc_time_us(event.wall_us));
  line.add("event", event_name(event.kind));
  line.add("name", event.lock.name);
  line.add("key", event.lock.key);
  line.add("store", store);
  line.add("mode", mode_name(event.mode));
  line.add("slots", std::uint64_t{event.slots});
  line.add("id", event.id);
  line.add("fence", event.fence);
  line.add("user", event.who.user);
  line.add("host", event.who.host);
  line.add("pid", event.who.pid > 0 ? static_cast<std::uint64_t>(event.who.pid) : 0);
  line.add("program", event.who.program);
  line.add("command", event.who.command);
  line.add("message", event.who.message);
  line.add("waited_ms", event.waited);
  line.add("held_ms", event.held);
  line.add("late_ms", event.late);
  line.add("by", event.by);
  line.add("reason", event.reason);
  if (event.kind == EventKind::stop_requested) line.add_even_if_empty("unstopped", event.unstopped);
  if (event.kind == EventKind::acquired) {
    line.add("group", event.who.group);
    line.add_flag("has_result", event.who.has_result);
  }
  return line.text();
}

std::optional<Event> parse_event(std::string_view line) {
  if (line.size() > k_longest_line) return std::nullopt;
  const StoredJson json(line);
  const auto kind = parse_event_name(json.text("event"));
  const auto time = parse_utc_time_us(json.text("time"));
  if (!kind || !time) return std::nullopt;
  Event event;
  event.wall_us = *time;
  event.kind = *kind;
  event.lock = {json.text("name"), json.text("key")};
  event.mode = json.mode("mode");
  event.slots = static_cast<std::size_t>(json.number("slots"));
  event.id = json.text("id");
  event.fence = static_cast<std::uint64_t>(json.number("fence"));
  event.who = json.person();
  event.waited = ms_of(json, "waited_ms");
  event.held = ms_of(json, "held_ms");
  event.late = ms_of(json, "late_ms");
  event.by = json.text("by");
  event.reason = json.text("reason");
  event.read_unstopped(json.has("unstopped") ? std::optional(json.text("unstopped")) : std::nullopt);
  return event;
}

}  // namespace klock
