// SPDX-License-Identifier: MIT
#include "output/state_text.hpp"

#include "output/escape.hpp"
#include "output/human_time.hpp"
#include "output/message.hpp"
#include "output/table.hpp"
#include "util/text/join.hpp"
#include "util/text/wall_time.hpp"

#include <algorithm>
#include <cstddef>

namespace klock {
namespace {

std::string time_left(const Holder& holder) {
  return holder.expires_in ? human_duration(*holder.expires_in) + " left" : "no expiry";
}

std::string summary(const LockState& state) {
  switch (state.occupancy) {
    case Occupancy::free:
      return "free";
    case Occupancy::held:
      return "held, " + std::string(mode_name(state.mode)) +
             (state.slots != 0 ? ", " + std::to_string(state.slots) + " slots" : "");
    case Occupancy::cooldown:
      return "nobody runs, but --min-hold keeps it taken";
  }
  return {};
}

// Returns ", on 2 of 3 servers" to say how many servers of a Redlock have the hold. Returns "" for other
// stores.
std::string servers_holding(const Holder& holder, const LockState& state) {
  if (state.servers == 0) return {};
  return ", on " + std::to_string(holder.servers) + " of " + std::to_string(state.servers) + " servers";
}

// Returns ", 2 of 3 servers answer" if only some servers of a Redlock have answered, and otherwise "".
std::string servers_answering(const LockState& state) {
  if (state.answered == state.servers) return {};
  return ", " + std::to_string(state.answered) + " of " + std::to_string(state.servers) + " servers answer";
}

std::string holder_lines(const Holder& holder, const LockState& state, const BatchStatus& batch) {
  if (holder.cooldown)
    return "  kept taken by --min-hold after " + describe_holder(holder) +
           "\n    free again: " + time_left(holder) + "\n";
  std::string details = holder.file_only ? "flock(2) on this host; not in this store" : time_left(holder);
  if (!holder.id.empty()) details = "id " + escape_text(holder.id, 64) + ", " + details;
  if (holder.fence != 0) details += ", fence " + std::to_string(holder.fence);
  details += servers_holding(holder, state);
  if (const auto done = batch.done_by_invocation.find(holder.id); done != batch.done_by_invocation.end())
    details += "; has done " + std::to_string(done->second) + (done->second == 1 ? " item" : " items");
  if (holder.unrenewed_for()) details += "\n    " + describe_unrenewed(holder);
  if (holder.stop) details += "\n    stop requested: " + describe_release(*holder.stop);
  return "  held by " + describe_holder(holder) + "\n    " + details + "\n";
}

std::string waiter_line(const Waiter& waiter, std::size_t place) {
  std::string line = "  waiter " + std::to_string(place) + ": " + describe_process(waiter.who);
  if (waiter.mode != Mode::exclusive) line += ", " + std::string(mode_name(waiter.mode));
  if (waiter.waiting) line += ", waiting " + human_duration(*waiter.waiting);
  if (!waiter.who.message.empty()) line += ": " + escape_text(waiter.who.message, 500);
  return line + "\n";
}

TableRow list_row(const LockState& state, bool is_brief) {
  TableRow row{escape_text(state.lock.name),        occupancy_name(state.occupancy), "-", "-", "-",
               std::to_string(state.waiters.size())};
  if (state.holders.empty()) return row;
  const auto runs = std::find_if_not(state.holders.begin(), state.holders.end(),
                                     [](const Holder& one) { return one.cooldown; });
  const Holder& first = runs == state.holders.end() ? state.holders.front() : *runs;
  if (state.occupancy == Occupancy::held) {
    row[2] = first.foreign ? describe_client(first) : describe_process(first.who);
    if (state.holders.size() > 1) row[2] += " +" + std::to_string(state.holders.size() - 1);
    if (first.since_wall_ms > 0)
      row[3] = is_brief ? day_and_time(first.since_wall_ms, wall_ms()) : local_time(first.since_wall_ms);
    if (row[3].empty()) row[3] = "-";
  }
  row[4] = first.expires_in ? human_duration(*first.expires_in) : "no expiry";
  return row;
}

std::vector<TableRow> list_rows(const std::vector<LockState>& states, bool is_brief) {
  std::vector<TableRow> rows{{"NAME", "STATE", "HOLDER", "SINCE", "LEFT", "WAITERS"}};
  for (const LockState& state : states) rows.push_back(list_row(state, is_brief));
  return rows;
}

}  // namespace

std::string status_text(const LockState& state, const std::string& store, const BatchStatus& batch,
                        const std::vector<std::string>& lines) {
  std::string text = escape_text(state.lock.name) + ": " + summary(state) + servers_answering(state);
  if (!store.empty()) text += " (" + terminal_safe(store) + ")";
  text += "\n";
  if (state.pause) text += "  " + describe_pause(*state.pause) + "\n";
  for (const std::string& line : lines) text += "  " + line + "\n";
  for (const Holder& holder : state.holders)
    text += state.occupancy == Occupancy::held ? holder_lines(holder, state, batch)
                                               : "  free again: " + time_left(holder) + "\n";
  std::size_t place = 0;
  for (const Waiter& waiter : state.waiters) text += waiter_line(waiter, ++place);
  return text;
}

std::string status_text(const std::vector<LockState>& states, const std::string& store) {
  std::string text;
  for (const LockState& state : states) text += status_text(state, store, {}, {});
  return text;
}

std::string list_text(const std::vector<LockState>& states, std::size_t width) {
  constexpr std::size_t k_holder_column = 2, k_left_column = 4, k_narrowest_holder = 20;
  if (states.empty()) return {};
  std::vector<TableRow> rows = list_rows(states, false);
  const auto excess = [&](std::size_t gap) {
    return width == 0 ? 0 : std::max(table_width(rows, gap), width) - width;
  };
  if (excess(2) > 0) rows = list_rows(states, true);
  if (excess(1) > 0)
    for (TableRow& row : rows) row.erase(row.begin() + k_left_column);
  // Beside a very long name the rows wrap anyway.
  if (const std::size_t holder = column_widths(rows)[k_holder_column];
      holder >= excess(1) + k_narrowest_holder)
    narrow_column(rows, k_holder_column, holder - excess(1));
  return join(aligned(rows, excess(2) > 0 ? 1 : 2), "\n") + "\n";
}

}  // namespace klock
