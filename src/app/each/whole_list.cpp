// SPDX-License-Identifier: MIT
#include "app/each/whole_list.hpp"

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

// Calls `request` with one part of the list after another, until a call fails.
Status in_requests(const Batch& batch, const Context& context,
                   const std::function<Status(const Items&)>& request) {
  const KeptConnection connection(*context.store);
  for (ItemIndex first = 0; first < batch.texts.size(); first += k_items_per_request)
    KLOCK_CHECK(request(items_of_request(first, batch.texts.size())));
  return {};
}

// Only the items without a mark need an inspection.
Status append_states(const Batch& batch, const Context& context, const Items& items,
                     std::vector<StoredState>& states, std::optional<Error>& refusal) {
  KLOCK_TRY(marks, read_all_marks(batch, context, items, {}));
  if (!refusal) refusal = find_refused_items(batch, context, items, marks).error;
  Items open;
  for (std::size_t i = 0; i < items.size(); ++i)
    if (!marks[i].is_done) open.push_back(items[i]);
  KLOCK_TRY(inspection, open.empty() ? Inspection() : inspect_items(batch, context, open, {}));
  auto next = inspection.states.begin();
  for (const ItemMark& mark : marks) states.push_back(mark.is_done ? StoredState::done : *next++);
  return {};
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

std::string line_of_item(const Batch& batch, const Context& context, ItemIndex item, StoredState state) {
  const bool is_pending = state != StoredState::done && state != StoredState::running;
  const char* const word = is_pending ? "pending" : state == StoredState::done ? "done" : "running";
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
  PlannedWork work{
      .request = request, .lock = batch.names.batch(), .key = batch.key, .has_dispatcher = !request.dry_run};
  work.clear_command =
      context.command("each", "--clear " +
                                  (request.once_key ? "--once " + shell_word(*request.once_key) + ' ' : "") +
                                  lock_arguments(request.name)) +
      " </dev/null";
  work.is_pending = [&](Interrupt interrupt) -> Result<bool> {
    bool is_pending = false;
    KLOCK_CHECK(in_requests(batch, context, [&](const Items& some) -> Status {
      KLOCK_TRY(marks, read_all_marks(batch, context, is_pending ? Items() : some, interrupt));
      is_pending |= !std::ranges::all_of(marks, &ItemMark::is_done);
      return {};
    }));
    return is_pending;
  };
  work.may_be_marked_on_host = [](const Context&) { return true; };
  work.find_marked_on_host = [&](const Context& host, Interrupt interrupt) -> Result<std::string> {
    std::string marked;
    KLOCK_CHECK(in_requests(batch, context, [&](const Items& some) -> Status {
      if (!marked.empty() || is_raised(interrupt)) return {};
      KLOCK_TRY(one, find_marked_on_host(batch, context, *host.store->facets().marks, some, {}, interrupt));
      marked = std::move(one);
      return {};
    }));
    return marked;
  };
  return work;
}

Status print_item_states(const Batch& batch, const Context& context) {
  const KeptConnection connection(*context.store);
  KLOCK_CHECK(MoveCheck(context, planned_work(batch, context)).run({}));
  std::vector<StoredState> states;
  std::optional<Error> refusal;
  KLOCK_CHECK(in_requests(batch, context, [&](const Items& some) {
    return append_states(batch, context, some, states, refusal);
  }));
  if (refusal)
    context.tell(batch.request.name, "not all pending items would start: " + refusal->what,
                 refusal->hint.text);
  const bool is_json = batch.request.json;
  std::string text = is_json ? "[" : "";
  for (std::size_t i = 0; i < states.size(); ++i) {
    if (is_json) text += i == 0 ? "\n  " : ",\n  ";
    text += line_of_item(batch, context, i, states[i]);
    if (text.size() >= k_bytes_per_write) KLOCK_CHECK(write_stdout(std::exchange(text, {})));
  }
  if (is_json) text += states.empty() ? "]\n" : "\n]\n";
  return write_stdout(text);
}

Result<int> clear_items(const Batch& batch, const Context& context) {
  const KeptConnection connection(*context.store);
  std::size_t cleared = 0;
  KLOCK_CHECK(in_requests(batch, context, [&](const Items& some) -> Status {
    KLOCK_TRY(count, clear_marks(batch, context, some));
    cleared += count;
    return {};
  }));
  KLOCK_CHECK(waive(context, {batch.names.batch(), batch.key}));
  const std::size_t items = batch.texts.size();
  KLOCK_CHECK(write_stdout(batch.request.json
                               ? cleared_json(cleared, items)
                               : "cleared " + std::to_string(cleared) + " of " + std::to_string(items) +
                                     (items == 1 ? " item\n" : " items\n")));
  if (cleared > 0 || items == 0) return k_exit_ok;
  context.tell(batch.request.name, "no item has a mark to clear",
               "pass the items and --once as in the line that did the work");
  return k_exit_no;
}

}  // namespace klock
