// SPDX-License-Identifier: MIT
#include "app/each/batch.hpp"

#include "output/dry_run_report.hpp"
#include "output/escape.hpp"
#include "output/stdout.hpp"

namespace klock {
namespace {

constexpr std::size_t k_bytes_per_write = std::size_t{64} << 10;

std::vector<LockName> locks_of_items(const Batch& batch, const Items& items) {
  std::vector<LockName> locks;
  for (const std::string_view item : items) locks.push_back(batch.names.lock_of(item));
  return locks;
}

Result<std::vector<bool>> are_marked(const Batch& batch, const Context& context,
                                     const std::vector<LockName>& locks, Interrupt interrupt) {
  KLOCK_TRY(markers, context.store->markers());
  std::vector<MarkerName> names;
  for (const LockName& lock : locks) names.push_back({lock, batch.once_key});
  return markers->are_marked(names, context.deadline(), interrupt);
}

// A user may have the right to take locks, and so to read marks, but not to inspect locks.
Result<Inspection> inspect_locks(const Batch& batch, const Context& context, std::vector<LockName> locks,
                                 Interrupt interrupt) {
  locks.push_back(batch.names.batch());
  auto states = context.store->inspect_each(locks, context.deadline(), interrupt);
  if (!states && states.error().kind == ErrorKind::refused && !batch.request.dry_run) {
    KLOCK_TRY(markers, context.store->markers());
    KLOCK_TRY(pause, markers->marker(locks.back(), k_pause_key, context.deadline()));
    return Inspection{{}, std::vector<LockState>(locks.size() - 1), std::move(pause)};
  }
  KLOCK_CHECK(states);
  const LockState name = std::move(states->back());
  states->pop_back();
  return Inspection{{}, *std::move(states), name.pause, name.holders.size() > 1};
}

// Only the items without a mark need an inspection.
Status append_states(const Batch& batch, const Context& context, const Items& items,
                     std::vector<ItemState>& states) {
  KLOCK_TRY(marked, read_marks(batch, context, items, {}));
  Items open;
  for (std::size_t i = 0; i < items.size(); ++i)
    if (!marked[i]) open.push_back(items[i]);
  KLOCK_TRY(inspection, open.empty() ? Inspection() : inspect_items(batch, context, open, {}));
  auto next = inspection.states.begin();
  for (const bool is_marked : marked) states.push_back(is_marked ? ItemState::done : *next++);
  return {};
}

}  // namespace

Result<std::vector<bool>> read_marks(const Batch& batch, const Context& context, const Items& items,
                                     Interrupt interrupt) {
  return are_marked(batch, context, locks_of_items(batch, items), interrupt);
}

// The marks are read last, so that an item that ends in between is not taken for pending.
Result<Inspection> inspect_items(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt) {
  const std::vector<LockName> locks = locks_of_items(batch, items);
  KLOCK_TRY(inspection, inspect_locks(batch, context, locks, interrupt));
  KLOCK_TRY(marked, are_marked(batch, context, locks, interrupt));
  for (std::size_t i = 0; i < items.size(); ++i) {
    const LockState& lock = inspection.locks[i];
    inspection.states.push_back(marked[i]                           ? ItemState::done
                                : lock.occupancy != Occupancy::free ? ItemState::running
                                : lock.pause                        ? ItemState::paused
                                                                    : ItemState::pending);
  }
  return inspection;
}

Status print_item_states(const Batch& batch, const Context& context) {
  std::vector<ItemState> states;
  for (const KeptConnection connection(*context.store); states.size() < batch.items.size();) {
    const auto rest = std::span(batch.items).subspan(states.size());
    const auto some = rest.first(std::min(rest.size(), k_items_per_request));
    KLOCK_CHECK(append_states(batch, context, {some.begin(), some.end()}, states));
  }
  const bool is_json = batch.request.json;
  std::string text = is_json ? "[" : "";
  for (std::size_t i = 0; i < states.size(); ++i) {
    const std::string_view item = batch.items[i];
    const char* const state = states[i] == ItemState::done      ? "done"
                              : states[i] == ItemState::running ? "running"
                                                                : "pending";
    if (is_json)
      text += (i == 0 ? "\n  " : ",\n  ") + item_json(item, batch.names.lock_of(item).name, state);
    else
      text += state + ('\t' + terminal_safe(item)) + '\n';
    if (text.size() >= k_bytes_per_write) KLOCK_CHECK(write_stdout(std::exchange(text, {})));
  }
  if (is_json) text += states.empty() ? "]\n" : "\n]\n";
  return write_stdout(text);
}

}  // namespace klock
