// SPDX-License-Identifier: MIT
#include "app/each/whole_list/whole_list.hpp"

#include "app/each/earlier_marks.hpp"
#include "app/moves/witness.hpp"
#include "output/dry_run_report.hpp"
#include "output/escape.hpp"
#include "output/stdout.hpp"
#include "util/exit_status.hpp"
#include "util/text/join.hpp"
#include "util/text/shell_word.hpp"

namespace klock {
namespace {

constexpr std::size_t k_bytes_per_write = std::size_t{64} << 10;

// Calls `request` with each part of the list, from several threads, and `then` with each result, in the
// list's order and while no request runs. Ends at the first error.
template <class Request, class Then>
Status in_requests(const Batch& batch, const Context& context, const Request& request, const Then& then) {
  const KeptConnection connection(*context.store);
  for (ItemIndex first = 0; first < batch.texts.size();) {
    const std::vector<Items> parts = items_of_requests(first, batch.texts.size());
    for (const auto& result : for_each_part(parts, request)) {
      KLOCK_CHECK(result);
      then(*result);
    }
    first = parts.back().back() + 1;
  }
  return {};
}

// `items` are consecutive. Only those without a mark need an inspection.
Result<StoredList> read_stored_items(const Batch& batch, const Context& context, MarkStore* host_marks,
                                     const Items& items) {
  KLOCK_TRY(stored, read_marks_at_start(batch, context, items, false, host_marks, {}));
  const ItemMarks& marks = stored.marks;
  StoredList found{{}, {.marked_on_host = stored.marked_on_host, .marked_elsewhere = stored.refused.error}};
  Items open;
  for (std::size_t i = 0; i < items.size(); ++i) {
    const ItemMark& mark = marks[i];
    found.items.push_back(
        {mark.is_done ? StoredState::done : StoredState::pending, mark.match, mark.name.has_value()});
    if (!mark.is_done && batch.request.dry_run) open.push_back(items[i]);
  }
  KLOCK_TRY(inspection, open.empty() ? Inspection() : inspect_items(batch, context, open, {}));
  for (std::size_t k = 0; k < open.size(); ++k) {
    StoredItem& item = found.items[open[k] - items.front()];
    item.state = inspection.states[k];
    item.is_locked = inspection.locks[k].occupancy != Occupancy::free;
  }
  for (const std::size_t i : stored.refused.positions) found.items[i].is_refused = true;
  return found;
}

// A word with bytes that a terminal must not get is quoted as $'...', which bash, ksh and zsh read.
std::string pasteable_word(const std::string& word) {
  if (terminal_safe(word) == word) return shell_word(word);
  std::string quoted = "$'";
  for (const char c : word)
    quoted +=
        c >= ' ' && c <= '~' && c != '\'' && c != '\\'
            ? std::string(1, c)
            : std::string{'\\', char('0' + ((c >> 6) & 3)), char('0' + ((c >> 3) & 7)), char('0' + (c & 7))};
  return quoted + '\'';
}

// "" if the line has no command.
std::string pasteable_command(const Batch& batch, ItemIndex item) {
  const EachRequest& request = batch.request;
  if (request.command.empty() && !request.shell_command) return {};
  auto argv = batch.command_of({item});
  if (!argv) return "# " + argv.error().what;
  std::ranges::transform(*argv, argv->begin(), pasteable_word);
  return (batch.line.names_variable() ? "KLOCK_ITEM=" + pasteable_word(std::string(batch.texts[item])) + ' '
                                      : "") +
         join(*argv, " ");
}

// A paused item is still to be done.
const char* word_for_state(StoredState state) {
  if (state == StoredState::done) return "done";
  return state == StoredState::running ? "running" : "pending";
}

std::string line_of_item(const Batch& batch, const Context& context, ItemIndex item, StoredState state) {
  const bool is_pending = state != StoredState::done && state != StoredState::running;
  const char* const word = word_for_state(state);
  const std::string command = is_pending && context.say.verbose() ? pasteable_command(batch, item) : "";
  if (!batch.request.json)
    return word + ('\t' + terminal_safe(batch.texts[item])) + (command.empty() ? "" : '\t' + command) + '\n';
  ItemFacts facts{batch.texts[item], batch.lock_of(item).name, word, command};
  if (const FileState* const file = batch.file_of(item)) {
    facts.once = batch.key;
    facts.version = file->is_regular ? file->version() : "";
  }
  return item_json(facts);
}

}  // namespace

PlannedWork planned_work(const Batch& batch, const Context& context) {
  const EachRequest& request = batch.request;
  PlannedWork work{.request = request, .lock = batch.names.batch(), .key = batch.key, .is_batch = true};
  work.clear_command =
      context.command("each", "--clear " +
                                  (request.once_key ? "--once " + shell_word(*request.once_key) + ' ' : "") +
                                  lock_arguments(request.name)) +
      " </dev/null";
  work.is_pending = [&](Interrupt interrupt) -> Result<bool> {
    bool is_pending = false;
    KLOCK_CHECK(in_requests(
        batch, context,
        [&](const Items& some) {
          return read_all_marks(batch, context, is_pending ? Items() : some, interrupt);
        },
        [&](const ItemMarks& marks) { is_pending |= !std::ranges::all_of(marks, &ItemMark::is_done); }));
    return is_pending;
  };
  work.may_be_marked_on_host = [](const Context&) { return true; };
  work.find_marked_on_host = [&](const Context& host, Interrupt interrupt) -> Result<std::string> {
    std::string marked;
    const auto find = [&](const Items& some) -> Result<std::string> {
      if (!marked.empty() || is_raised(interrupt)) return std::string();
      return find_marked_on_host(batch, context, *host.store->facets().marks, some, {}, interrupt);
    };
    KLOCK_CHECK(in_requests(batch, context, find, [&](const std::string& one) {
      if (marked.empty()) marked = one;
    }));
    return marked;
  };
  return work;
}

Result<StoredList> read_stored_list(const Batch& batch, const Context& context, MarkStore* host_marks) {
  StoredList list;
  ItemFindings& findings = list.findings;
  KLOCK_CHECK(in_requests(
      batch, context, [&](const Items& some) { return read_stored_items(batch, context, host_marks, some); },
      [&](const StoredList& part) {
        list.items.insert(list.items.end(), part.items.begin(), part.items.end());
        if (findings.marked_on_host.empty()) findings.marked_on_host = part.findings.marked_on_host;
        if (!findings.marked_elsewhere) findings.marked_elsewhere = part.findings.marked_elsewhere;
      }));
  const auto is_known = [](const StoredItem& item) { return item.has_mark || item.is_locked; };
  findings.knows_no_file = batch.are_all_files_missing() && std::ranges::none_of(list.items, is_known);
  findings.has_pending_item = std::ranges::count(list.items, StoredState::pending, &StoredItem::state) > 0;
  return list;
}

Status print_item_states(const Batch& batch, const Context& context, const StoredList& list) {
  const std::vector<StoredItem>& items = list.items;
  const bool is_json = batch.request.json;
  std::string text = is_json ? "[" : "";
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (is_json) text += i == 0 ? "\n  " : ",\n  ";
    text += line_of_item(batch, context, i, items[i].state);
    if (text.size() >= k_bytes_per_write) KLOCK_CHECK(write_stdout(std::exchange(text, {})));
  }
  if (is_json) text += items.empty() ? "]\n" : "\n]\n";
  return write_stdout(text);
}

Result<int> clear_items(const Batch& batch, const Context& context) {
  const KeptConnection connection(*context.store);
  std::size_t cleared = 0;
  KLOCK_CHECK(in_requests(
      batch, context, [&](const Items& some) { return clear_marks(batch, context, some); },
      [&](std::size_t count) { cleared += count; }));
  const std::size_t items = batch.texts.size();
  // An item without a mark says nothing about the others, whose marks may be lost.
  if (cleared > 0 || items == 0) KLOCK_CHECK(waive(context, {batch.names.batch(), batch.key}));
  const std::string text = "cleared " + std::to_string(cleared) + " of " + std::to_string(items) +
                           (items == 1 ? " item\n" : " items\n");
  KLOCK_CHECK(write_stdout(batch.request.json ? cleared_json(cleared, items) : text));
  if (cleared > 0 || items == 0) return k_exit_ok;
  context.tell(batch.request.name, "no item has a mark to clear",
               "pass the items and --once as in the line that did the work");
  return k_exit_no;
}

}  // namespace klock
