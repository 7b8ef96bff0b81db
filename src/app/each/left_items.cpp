// SPDX-License-Identifier: MIT
#include "app/each/left_items.hpp"

#include "app/wait/waiting.hpp"
#include "output/escape.hpp"
#include "util/text/join.hpp"

namespace klock {

void LeftItems::note_end(ItemIndex item, ItemEnd end) {
  if ((end == ItemEnd::changed || end == ItemEnd::missing) && (!first_changed || item < first_changed->first))
    first_changed = {item, end};
  if (end == ItemEnd::rewritten) rewritten.push_back(item);
}

void LeftItems::add_refused(Error error, std::size_t count) {
  if (!refusal) refusal = std::move(error);
  refused += count;
}

void LeftItems::tell(const Batch& batch, const Context& context, std::size_t left,
                     bool has_most_failures) const {
  const Error message = describe(batch, context, left, has_most_failures);
  context.tell(batch.request.name, message.what, message.hint.text);
}

Error LeftItems::describe(const Batch& batch, const Context& context, std::size_t left,
                          bool has_most_failures) const {
  const auto like = [](std::size_t all) {
    return all == 1 ? "" : ", like " + std::to_string(all - 1) + " more";
  };
  std::vector<std::string> causes;
  std::string hint = "--dry-run shows which";
  if (!rewritten.empty()) {
    causes.push_back(batch.quoted(rewritten.front()) + " has changed during its command" +
                     like(rewritten.size()));
    hint = "such a file gets no mark, so the next invocation runs its command again";
  }
  if (first_changed) {
    const auto& [item, end] = *first_changed;
    causes.push_back(batch.quoted(item) + (end == ItemEnd::missing ? " is missing" : " has changed"));
    hint = "list the files anew, and start klock each again";
  }
  if (drained_by) {
    const std::string reason = escape_text(drained_by->message, 500);
    causes.push_back("drained by " + describe_process(*drained_by) + (reason.empty() ? "" : ": " + reason));
    hint = "leave them to other invocations, or start klock each again";
  }
  if (pause) {
    causes.push_back(describe_pause(*pause));
    hint = "after '" + context.command("resume") + "', start klock each again";
  }
  if (refusal) {
    causes.push_back(refusal->what + like(refused));
    hint = refusal->hint.text;
  }
  if (lacks_reader) {
    causes.emplace_back("the standard output has no reader any more");
    hint = "keep the output in a file with >>, and start klock each again";
  }
  if (has_most_failures) {
    causes.push_back("--max-failures " + std::to_string(*batch.request.max_failures) + " is reached");
    hint = "fix what has failed, and start klock each again";
  }
  return {ErrorKind::refused,
          std::to_string(left) + (left == 1 ? " item is left: " : " items are left: ") +
              (causes.empty() ? "busy or paused" : join(causes, ", and ")),
          hint};
}

}  // namespace klock
