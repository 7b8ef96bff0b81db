// SPDX-License-Identifier: MIT
#include "app/each/whole_list.hpp"

#include "app/each/item_run.hpp"
#include "output/dry_run_report.hpp"
#include "output/escape.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"

namespace klock {
namespace {

constexpr std::size_t k_bytes_per_write = std::size_t{64} << 10;

// Calls `request` with one part of the list after another, until a call fails.
Status in_requests(const Batch& batch, const Context& context,
                   const std::function<Status(const Items&)>& request) {
  const KeptConnection connection(*context.store);
  for (auto rest = std::span(batch.items); !rest.empty();) {
    const auto some = rest.first(std::min(rest.size(), k_items_per_request));
    KLOCK_CHECK(request({some.begin(), some.end()}));
    rest = rest.subspan(some.size());
  }
  return {};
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

// With --changed, the mark of a file that cannot be examined is not even looked for.
void tell_of_no_marks(const Batch& batch, const Context& context) {
  const auto error_of = [&](std::string_view item) {
    return batch.request.changed ? batch.file_of(item)->error : 0;
  };
  const auto first = std::ranges::find_if(batch.items, error_of);
  if (first == batch.items.end())
    return context.tell(batch.request.name, "no item has a mark to clear",
                        "give the items, --once and --changed as in the line that did the work");
  const int error = error_of(*first);
  const auto count = static_cast<std::size_t>(std::ranges::count(batch.items, error, error_of));
  const std::string files =
      count == 1 ? "1 file is missing: " : std::to_string(count) + " files are missing, such as ";
  context.tell(
      batch.request.name,
      "nothing was cleared: " +
          (error == ENOENT ? files + quoted_item(*first)
                           : system_failure("cannot examine " + quoted_item(*first), error).error.what),
      "--changed finds a mark by the version of its file, so use the directory of the line that did the "
      "work");
}

}  // namespace

Status print_item_states(const Batch& batch, const Context& context) {
  std::vector<ItemState> states;
  KLOCK_CHECK(in_requests(batch, context,
                          [&](const Items& some) { return append_states(batch, context, some, states); }));
  const bool is_json = batch.request.json;
  std::string text = is_json ? "[" : "";
  for (std::size_t i = 0; i < states.size(); ++i) {
    const std::string_view item = batch.items[i];
    const char* const state = states[i] == ItemState::done      ? "done"
                              : states[i] == ItemState::running ? "running"
                                                                : "pending";
    const auto once = batch.request.changed ? std::optional(batch.key_of(item).value_or("")) : std::nullopt;
    if (is_json)
      text += (i == 0 ? "\n  " : ",\n  ") + item_json(item, batch.names.lock_of(item).name, state, once);
    else
      text += state + ('\t' + terminal_safe(item)) + '\n';
    if (text.size() >= k_bytes_per_write) KLOCK_CHECK(write_stdout(std::exchange(text, {})));
  }
  if (is_json) text += states.empty() ? "]\n" : "\n]\n";
  return write_stdout(text);
}

Result<int> clear_items(const Batch& batch, const Context& context) {
  std::size_t cleared = 0;
  KLOCK_CHECK(in_requests(batch, context, [&](const Items& some) -> Status {
    KLOCK_TRY(count, clear_marks(batch, context, some));
    cleared += count;
    return {};
  }));
  const std::size_t items = batch.items.size();
  KLOCK_CHECK(write_stdout(batch.request.json
                               ? cleared_json(cleared, items)
                               : "cleared " + std::to_string(cleared) + " of " + std::to_string(items) +
                                     (items == 1 ? " item\n" : " items\n")));
  if (cleared > 0 || items == 0) return k_exit_ok;
  tell_of_no_marks(batch, context);
  return k_exit_no;
}

}  // namespace klock
