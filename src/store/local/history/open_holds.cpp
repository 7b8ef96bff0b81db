// SPDX-License-Identifier: MIT
#include "store/local/history/open_holds.hpp"

#include "lease/event_json.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr std::string_view k_acquired_member = R"("event":"acquired")";
constexpr std::string_view k_open_member = R"("event":"open")";

// The text between `start` and `end`. Quotes within values are escaped, so no JSON value can imitate these
// delimiters.
std::string_view between(std::string_view line, std::string_view start, std::string_view end) {
  const std::size_t at = line.find(start);
  if (at == line.npos) return {};
  line.remove_prefix(at + start.size());
  return line.substr(0, line.find(end));
}

std::string replaced(std::string_view line, std::string_view from, std::string_view to) {
  std::string text(line);
  if (const std::size_t at = text.find(from); at != text.npos) text.replace(at, from.size(), to);
  return text;
}

bool is_exclusive(std::string_view line) {
  return between(line, R"(,"mode":")", "\"") == "exclusive";
}

}  // namespace

OpenHolds::OpenHolds(std::string_view lines) {
  while (!lines.empty()) {
    const std::size_t end = std::min(lines.find('\n'), lines.size() - 1);
    take(lines.substr(0, end));
    lines.remove_prefix(end + 1);
  }
}

void OpenHolds::take(std::string_view line) {
  const std::string_view name = between(line, R"(,"event":")", "\"");
  const auto kind = parse_event_name(name);
  if (name != "open" && kind != EventKind::acquired && !(kind && ends_hold(*kind))) return;
  const std::string_view key = between(line, R"(,"key":")", R"(","mode":")");
  const std::string_view id = between(line, R"(,"id":")", "\"");
  const std::string_view fence = between(line, R"(,"fence":)", ",");
  if (key.empty() || id.empty()) return;
  auto& holds = open_[key];
  if (kind && ends_hold(*kind)) {
    holds.erase(id);
    ended_[{id, key}] = fence;
    return;
  }
  // A hold's end may be logged before its start, as a forced release can be quicker than the run. But a run
  // may also take the same lock twice, so an `acquired` line with another fence starts a new hold.
  const auto ended = ended_.find({id, key});
  if (ended != ended_.end() && (!kind || ended->second == fence)) return;
  if (!kind) {
    // An "open" line without `has_result` says that the run's result is counted already. So such a line
    // replaces the hold's earlier line, and an "open" line with `has_result` never does.
    OpenHold& hold = holds.try_emplace(id, OpenHold{line}).first->second;
    if (line.find(R"("has_result":true)") == line.npos) hold.line = line;
    return;
  }
  if (ended != ended_.end()) ended_.erase(ended);
  if (is_exclusive(line) || (!holds.empty() && is_exclusive(holds.begin()->second.line)))
    for (auto& [other, hold] : holds)
      if (hold.next.empty() && (is_exclusive(line) || is_exclusive(hold.line))) hold.next = line;
  holds[id] = {line};
}

std::vector<Event> OpenHolds::events() const {
  std::vector<Event> events;
  for (const auto& [key, holds] : open_)
    for (const auto& [id, hold] : holds)
      if (auto event = parse_event(replaced(hold.line, k_open_member, k_acquired_member))) {
        event->wall_us = parse_event(hold.next).value_or(Event{}).wall_us;
        events.push_back(*std::move(event));
      }
  return events;
}

std::vector<std::string> OpenHolds::lines(std::size_t most) const {
  std::vector<std::string> lines;
  for (const auto& [key, holds] : open_)
    for (const auto& [id, hold] : holds)
      lines.push_back(replaced(hold.line, k_acquired_member, k_open_member));
  std::sort(lines.begin(), lines.end());  // sorts by time, as each line begins with its time
  if (lines.size() > most) lines.erase(lines.begin(), lines.end() - static_cast<std::ptrdiff_t>(most));
  return lines;
}

std::string OpenHolds::line_of(const Event& acquired) {
  return replaced(event_json(acquired), k_acquired_member, k_open_member);
}

}  // namespace klock
